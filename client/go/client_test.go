package assent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// startNode returns the URL of a node of that cluster, which passes API requests to serve.
func startNode(t *testing.T, identity string, serve http.HandlerFunc) string {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if w.Header().Set(clusterHeader, identity); r.URL.Path != "/livez" {
			serve(w, r)
		}
	}))
	t.Cleanup(node.Close)
	return node.URL
}

func refuseWith(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"success":false,"error":{"code":%q,"message":"no"}}`, code)
	}
}

func post(ctx context.Context, t *testing.T, config Config) error {
	client, err := NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	return client.Do(ctx, http.MethodPost, "/transaction/saga", fields{}, nil)
}

func TestAKeyLosesTheLineEndOfItsFile(t *testing.T) {
	config, err := Config{Keys: []string{testKey + "\r\n"}}.complete()
	if err != nil || config.Keys[0] != testKey {
		t.Fatalf("%q, %v", config.Keys, err)
	}
}

func TestWrongSettingsNameTheirCause(t *testing.T) {
	for cause, config := range map[string]Config{
		"https://":           {Endpoints: []string{"http://node:8080"}, Token: "secret"},
		"ASSENT_ENDPOINTS":   {Endpoints: []string{"ftp://node"}},
		"32 characters":      {Keys: []string{testKey, "short"}},
		"ASSENT_SERVICE_URL": {URL: "stock:8443"},
	} {
		if _, err := NewClient(config); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%+v gives %v", config, err)
		}
	}
}

func TestEndpointsOfTwoClustersAreRefused(t *testing.T) {
	fail := func(http.ResponseWriter, *http.Request) { t.Error("a request was sent") }
	err := post(context.Background(), t, Config{Endpoints: []string{startNode(t, "aa", fail), startNode(t, "bb", fail)}})
	if !hasCode(err, "FOREIGN") {
		t.Error(err)
	}
}

func TestANodeOfAnotherClusterIsSkipped(t *testing.T) {
	nodes := []string{startNode(t, "bb", refuseWith(403, "FOREIGN")), startNode(t, "aa", refuseWith(409, "EXISTS"))}
	if err := post(context.Background(), t, Config{Endpoints: nodes, ClusterIdentity: "aa"}); !hasCode(err, "EXISTS") {
		t.Error(err)
	}
}

func TestARequestThatMayHaveRunIsUnknown(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	keys := make(chan string, 2)
	node := startNode(t, "aa", func(w http.ResponseWriter, r *http.Request) {
		if keys <- r.Header.Get("Idempotency-Key"); len(keys) == 2 {
			cancel()
		}
		refuseWith(504, "UNKNOWN_OUTCOME")(w, r)
	})
	if err := post(ctx, t, Config{Endpoints: []string{node}}); !errors.Is(err, ErrUnknown) {
		t.Fatal(err)
	}
	if first, second := <-keys, <-keys; first != second {
		t.Errorf("the attempts have the keys %s and %s", first, second)
	}
}

func TestOnlyAStoredRefusalAnswersForAnEarlierAttempt(t *testing.T) {
	for status, isUnknown := range map[int]bool{401: true, 410: true, 409: false} {
		nodes := []string{startNode(t, "aa", refuseWith(504, "UNKNOWN_OUTCOME")), startNode(t, "aa", refuseWith(status, "NO"))}
		if err := post(context.Background(), t, Config{Endpoints: nodes}); errors.Is(err, ErrUnknown) != isUnknown || !hasCode(err, "NO") {
			t.Error(status, err)
		}
	}
}

func TestAnErrorSaysWhetherItIsRetryable(t *testing.T) {
	for _, isRetryable := range []bool{true, false} {
		node := startNode(t, "aa", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusConflict)
			fmt.Fprintf(w, `{"success":false,"error":{"code":"NEW","message":"no","retryable":%t}}`, isRetryable)
		})
		err := post(context.Background(), t, Config{Endpoints: []string{node}})
		if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Retryable != isRetryable {
			t.Error(isRetryable, err)
		}
	}
}

func TestAnOutageIsRetryable(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	client, err := NewClient(Config{Endpoints: []string{startNode(t, "aa", func(w http.ResponseWriter, _ *http.Request) {
		cancel()
		w.WriteHeader(http.StatusBadGateway)
	})}})
	if err != nil {
		t.Fatal(err)
	}
	for _, method := range []string{http.MethodGet, http.MethodPost} { // the second one makes no connection
		err = client.Do(ctx, method, "/transactions", nil, nil)
		if refusal, ok := errors.AsType[*Error](err); !ok || !refusal.Retryable {
			t.Error(method, err)
		}
	}
}

func TestARollbackHidesTheUnknownOutcomeOfItsRequest(t *testing.T) {
	cause := &Error{Code: "UNKNOWN_OUTCOME"}
	err := error(&OutcomeError{testXID, ErrRolledBack, &OutcomeError{"", ErrUnknown, cause}})
	if !errors.Is(err, ErrRolledBack) || errors.Is(err, ErrUnknown) || !errors.Is(err, cause) || !hasCode(err, cause.Code) {
		t.Error(err)
	}
}

func TestARequestOnABrokenConnectionIsUnknown(t *testing.T) {
	var requests atomic.Int32
	node := startNode(t, "aa", func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 { // on the connection that has read the identity
			panic(http.ErrAbortHandler)
		}
		refuseWith(401, "UNAUTHENTICATED")(w, r)
	})
	if err := post(context.Background(), t, Config{Endpoints: []string{node}}); !errors.Is(err, ErrUnknown) {
		t.Error(err)
	}
}

func TestAStepTriesEachNodeOnceWhileTheClusterIsDown(t *testing.T) {
	var attempts atomic.Int32
	refuse := func(w http.ResponseWriter, r *http.Request) {
		attempts.Add(1)
		refuseWith(503, "NO_LEADER")(w, r)
	}
	client, err := NewClient(Config{Endpoints: []string{startNode(t, "aa", refuse), startNode(t, "aa", refuse)}})
	if err != nil {
		t.Fatal(err)
	}
	client.site.Load().outage.begins = time.Now()
	err = client.send(context.Background(), request{method: http.MethodPost, path: stepPath, body: fields{}, isUrgent: true, isShared: true})
	if !hasCode(err, "NO_LEADER") || attempts.Load() != 2 {
		t.Error(attempts.Load(), err)
	}
}

func TestPrintingShowsNoSecret(t *testing.T) {
	config := Config{Endpoints: []string{}, Token: "secret", Keys: []string{testKey + "secret"}, Application: "shop"}
	service, err := NewService(SQL(PostgreSQL, nil, nil), config)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%v %+v %#v %+v %#v", service, service, service, service.Client, config)
	slog.New(slog.NewJSONHandler(&text, nil)).Info("start", "config", config, "service", service)
	if strings.Contains(text.String(), "secret") || !strings.Contains(text.String(), "shop") {
		t.Error(text.String())
	}
}

func TestAMemberOfABatchIsRepeatedAloneUnlessItsOwnResponseIsFinal(t *testing.T) {
	const moved = `{"status":307,"success":false,"error":{"code":"NOT_LEADER"}}`
	for name, serveBatch := range map[string]http.HandlerFunc{
		"a refused batch": refuseWith(400, "INVALID"),
		"a former leader": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"success":true,"data":{"responses":[%s,%s]}}`, moved, moved)
		},
	} {
		client, err := NewClient(Config{Endpoints: []string{startNode(t, "aa", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/api/v1/batch" {
				serveBatch(w, r)
			} else {
				fmt.Fprint(w, `{"success":true}`)
			}
		})}})
		if err != nil {
			t.Fatal(err)
		}
		encoded, _ := client.encode(t.Context(), request{method: http.MethodPost, path: stepPath, body: fields{}})
		for _, first := range client.attemptBatch([]*member{{encodedRequest: encoded}, {encodedRequest: encoded}}) {
			if _, err := client.repeat(t.Context(), encoded, first, 0); first.err == nil || err != nil {
				t.Error(name, first.err, err)
			}
		}
	}
}

func TestATraceThatWouldFailARequestIsDropped(t *testing.T) {
	long := strings.Repeat("x", maxTraceBytes+1)
	client, _ := NewClient(Config{})
	for given, kept := range map[[2]string]int{{"00", "a=b"}: 2, {"00", long}: 1, {"00", "a\nb"}: 1, {long, "a=b"}: 0} {
		ctx := continueTrace(t.Context(), http.Header{"Traceparent": {given[0]}, "Tracestate": {given[1]}})
		if header := client.readTrace(ctx); len(header) != kept {
			t.Error(header)
		}
	}
}

func TestAStatusDoesNotWaitWhileTheClusterIsDown(t *testing.T) {
	queries := make(chan string, 1000)
	client, _ := NewClient(Config{Endpoints: []string{startNode(t, "aa", func(w http.ResponseWriter, r *http.Request) {
		queries <- r.URL.RawQuery
		refuseWith(503, "NO_LEADER")(w, r)
	})}})
	client.site.Load().outage.begins = time.Now()
	if err := client.awaitProcess(t.Context(), "order-7", time.Minute, nil); !hasCode(err, "NO_LEADER") || len(queries) != 1 || <-queries != "" {
		t.Error(len(queries), err)
	}
}
