package assent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const sourceIdentity, targetIdentity = "aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"

// serveSource responds like a cluster whose namespace has moved to the endpoints.
func serveSource(endpoints string, mayFollow bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/namespace/move" {
			refuseWith(http.StatusGone, "NAMESPACE_MOVED")(w, r)
			return
		}
		w.Header().Set(generationHeader, sourceIdentity)
		fmt.Fprintf(w, `{"success":true,"data":{"status":"MOVED","follow":%t,"cluster":%q,"endpoints":%q}}`, mayFollow, targetIdentity, endpoints)
	}
}

func serveTarget(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(clusterHeader) != targetIdentity || r.Header.Get(generationHeader) != "" {
		refuseWith(http.StatusBadRequest, "INVALID")(w, r)
		return
	}
	fmt.Fprint(w, `{"success":true}`)
}

func TestConcurrentRequestsFollowTheirNamespaceWithOneWarning(t *testing.T) {
	var log strings.Builder
	foreign := startNode(t, "cccccccccccccccc", refuseWith(http.StatusForbidden, "FOREIGN"))
	source := startNode(t, sourceIdentity, serveSource(foreign+", "+startNode(t, targetIdentity, serveTarget), true))
	client, _ := NewClient(Config{Endpoints: []string{source}, ClusterIdentity: sourceIdentity, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	var requests sync.WaitGroup
	for range 8 {
		requests.Go(func() {
			if err := client.send(t.Context(), request{method: http.MethodPost, path: stepPath, body: fields{}, isShared: true}); err != nil {
				t.Error(err)
			}
		})
	}
	if requests.Wait(); strings.Count(log.String(), "configuration is outdated") != 1 {
		t.Error(log.String())
	}
}

func TestARequestThatMayHaveRunIsRepeatedAtTheTargetOrStaysUnknown(t *testing.T) {
	for _, mayFollow := range []bool{true, false} {
		var key atomic.Value
		target := startNode(t, targetIdentity, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Idempotency-Key") == key.Load() {
				serveTarget(w, r)
			}
		})
		client, _ := NewClient(Config{Endpoints: []string{startNode(t, sourceIdentity, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && key.CompareAndSwap(nil, r.Header.Get("Idempotency-Key")) {
				refuseWith(http.StatusGatewayTimeout, "UNKNOWN_OUTCOME")(w, r)
			} else {
				serveSource(target, mayFollow)(w, r)
			}
		})}})
		_ = client.Do(t.Context(), http.MethodGet, "/namespace/move", nil, nil) // which has the source's generation
		err := client.Do(t.Context(), http.MethodPost, "/transaction/saga", fields{}, nil)
		if (err == nil) != mayFollow || errors.Is(err, ErrUnknown) == mayFollow {
			t.Error(mayFollow, err)
		}
	}
}

func TestAClientSaysWhyItHasNotFollowed(t *testing.T) {
	fail := func(http.ResponseWriter, *http.Request) { t.Error("a request was sent") }
	target := startNode(t, targetIdentity, fail)
	for reason, c := range map[string]struct {
		serve          http.HandlerFunc
		hasTLS, isLazy bool
	}{
		"without --follow":     {serve: serveSource(target, false)},
		"are not valid":        {serve: serveSource("ftp://node", true)},
		"another cluster does": {serve: serveSource(startNode(t, "cccccccccccccccc", fail), true)},
		"does not use TLS":     {serve: serveSource(target, true), hasTLS: true},
		"does not verify":      {serve: serveSource(strings.Replace(target, "http", "https", 1), true), hasTLS: true, isLazy: true},
	} {
		source, config := httptest.NewUnstartedServer(c.serve), Config{ClusterIdentity: sourceIdentity}
		if c.hasTLS {
			source.StartTLS()
			trusted := source.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
			config.Token, config.TLS = "secret", &tls.Config{RootCAs: trusted, InsecureSkipVerify: c.isLazy}
		} else {
			source.Start()
		}
		config.Endpoints = []string{source.URL}
		if err := post(context.Background(), t, config); !hasCode(err, "NAMESPACE_MOVED") || !strings.Contains(err.Error(), reason) {
			t.Error(reason, err)
		}
		source.Close()
	}
}

func TestAClientWaitsForItsTarget(t *testing.T) {
	var probes atomic.Int32
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			serveTarget(w, r)
		} else if probes.Add(1) > 2 {
			w.Header().Set(clusterHeader, targetIdentity)
		}
	}))
	defer target.Close()
	if err := post(t.Context(), t, Config{Endpoints: []string{startNode(t, sourceIdentity, serveSource(target.URL, true))}}); err != nil {
		t.Error(err)
	}
}

func TestAServiceFollowsBeforeItRefusesACallerOfAnotherCluster(t *testing.T) {
	config := Config{Endpoints: []string{startNode(t, sourceIdentity, serveSource(startNode(t, targetIdentity, serveTarget), true))}}
	for theirs, isRefused := range map[string]bool{targetIdentity: false, "cccccccccccccccc": true} {
		vote := sendJoined(t, config, http.MethodPost, http.Header{clusterHeader: {theirs}}, func(http.ResponseWriter, *http.Request) {})
		if (vote.Get(refusalHeader) != "") != isRefused {
			t.Error(theirs, vote)
		}
	}
}

func TestTheTargetProbesTheServiceAfterADelegation(t *testing.T) {
	probed := make(chan string, 100)
	var service atomic.Pointer[Service[any]]
	respond := func(w http.ResponseWriter, r *http.Request) {
		if known := service.Load(); known != nil && r.URL.Path == "/api/v1/service/probe" {
			probed <- r.Header.Get(clusterHeader)
			fmt.Fprintf(w, `{"success":true,"data":{"service":%q}}`, known.nameService())
		} else {
			fmt.Fprint(w, `{"success":true}`)
		}
	}
	target := startNode(t, targetIdentity, respond)
	source := startNode(t, sourceIdentity, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			serveSource(target, true)(w, r)
		} else {
			respond(w, r)
		}
	})
	client, _ := NewClient(Config{Endpoints: []string{source}, URL: "http://shop"})
	s := &Service[any]{Client: client, probeNow: make(chan struct{}, 1)}
	service.Store(s)
	go s.probeEachCluster(t.Context())
	<-probed
	if _, err := s.Status(t.Context(), testXID, 0); err != nil || s.site.Load().reachesService.Load() {
		t.Fatal("the source's probe counts for the target", err)
	}
	s.hastenProbe()
	select {
	case <-probed:
	case <-time.After(time.Minute):
		t.Error("the target has got no probe")
	}
}
