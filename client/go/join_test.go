package assent

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const testIncarnation = "09cmn1j3f5fjh500"

// sendJoined serves a joined request, and returns the headers of its response.
func sendJoined(t *testing.T, config Config, method string, header http.Header, handle http.HandlerFunc) http.Header {
	config.Keys = []string{testKey}
	client, err := NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	request, response := httptest.NewRequest(method, "/work", nil), httptest.NewRecorder()
	text := "xid=xa-" + strings.Repeat("0", 32) + ",parent=" + testXID + ",incarnation=,timeoutMs=60000"
	request.Header = header
	header.Set(transactionHeader, text+",v1="+signRequest(testKey, text, method, "/work"))
	service := &Service[any]{Client: client}
	service.Handler(handle).ServeHTTP(response, request)
	return response.Header()
}

func TestTheHandlerOfAGetClaimsItsFurtherRequests(t *testing.T) {
	for _, c := range []struct{ method, further, begun string }{
		{"GET", "POST", testIncarnation}, {"GET", "GET", "false"}, {"POST", "POST", "false"}, {"GET", "forwarded", "false"},
	} {
		claims, sent := make(chan string, 2), ""
		node := startNode(t, "aa", func(w http.ResponseWriter, r *http.Request) {
			var claim struct{ Branch string }
			_ = json.NewDecoder(r.Body).Decode(&claim)
			claims <- claim.Branch
			fmt.Fprintf(w, `{"success":true,"data":{"xid":%q,"incarnation":%q}}`, testXID, testIncarnation)
		})
		vote := sendJoined(t, Config{Endpoints: []string{node}}, c.method, http.Header{}, func(w http.ResponseWriter, r *http.Request) {
			if c.further == "forwarded" {
				w.Header().Set(begunHeader, "false")
				return
			}
			sender := &Client{config: Config{Keys: []string{testKey}}}
			invitation, _ := sender.Invite(r.Context(), c.further, "/further")
			sent = invitation.id
			invitation.End(http.StatusOK, http.Header{begunHeader: {"false"}, voteHeader: {sent + "=commit"}})
		})
		hasClaimed := len(claims) > 0 && <-claims == sent
		if vote.Get(begunHeader) != c.begun || !strings.HasSuffix(vote.Get(voteHeader), "=commit") || hasClaimed != (c.begun != "false") {
			t.Error(c, vote, hasClaimed)
		}
	}
}
