package assent

import (
	"net/http"
	"os"
	"strings"
	"testing"
)

const (
	testKey = "0123456789abcdef0123456789abcdef"
	testXID = "tx-6b000000000102030405060708090a0b"
)

func readSpecification(t *testing.T) string {
	page, err := os.ReadFile("../../spec/core-protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestCallbackHasTheSignatureOfTheSpecification(t *testing.T) {
	page, branch := readSpecification(t), "step-0011223344556677"
	key := deriveKey(testKey, "reserve", branch)
	header := http.Header{"Assent-Xid": {testXID}, "Assent-Incarnation": {"09cmn1j3f5fjh500"}, "Assent-Branch": {branch},
		"Assent-Op": {"cancel"}, "Assent-Token": {"7"}}
	hash := signCall(key, "1800000000000", "POST", "/assent/steps/reserve", header, []byte(`{"count":2}`))
	if !strings.Contains(page, key) || !strings.Contains(page, "v3="+hash) {
		t.Errorf("the page lacks the key %s or the hash %s", key, hash)
	}
}

func TestRequestsHaveTheSignaturesOfTheSpecification(t *testing.T) {
	const invitation = "xid=xa-6b000001ffeeddccbbaa998877665544,parent=" + testXID + ",incarnation=,timeoutMs=60000"
	_, table, _ := strings.Cut(readSpecification(t), "| path and query | `v1` |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := strings.SplitSeq(strings.TrimSpace(strings.ReplaceAll(table, "`", "")), "\n")
	for row := range rows {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		for target := range strings.SplitSeq(cells[0], ", ") {
			if hash := signRequest(testKey, invitation, "POST", target); hash != cells[1] {
				t.Errorf("%s has the hash %s", target, hash)
			}
		}
	}
}

func TestAQueryAndAMessageHaveTheKeysOfTheSpecification(t *testing.T) {
	page, branch := readSpecification(t), "caller-8899aabbccddeeff"
	caller := &transaction{xid: testXID, announcement: &announcement{Branch: branch, URL: "http://shop/assent/steps/assent-caller", Payload: []byte("{}")}}
	called := &transaction{xid: testXID, queryHeader: caller.formatQuery(testKey)}
	if refusal := (&Client{config: Config{Keys: []string{"another", testKey}}}).readAnnouncement(called); refusal != nil {
		t.Fatal(refusal)
	}
	for _, text := range []string{called.queryHeader, called.announcement.SigningKey, deriveSenderKey(testKey, "order-7")} {
		if !strings.Contains(page, text) {
			t.Errorf("the page lacks %s", text)
		}
	}
}

// FuzzSignRequest checks that the spelling of a byte does not change the signature.
func FuzzSignRequest(f *testing.F) {
	f.Add("/sale?n=100%")
	f.Fuzz(func(t *testing.T, target string) {
		if signRequest(testKey, "", "GET", target+"/A") != signRequest(testKey, "", "GET", target+"/%41") {
			t.Errorf("%q has two signatures", target)
		}
	})
}
