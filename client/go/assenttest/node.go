// Package assenttest tests a service with a real node of assent, or records what it sends without one.
//
//	node := assenttest.Start(t, service, os.Getenv("DATABASE_URL"))
//	... // place an order
//	node.Skip(72 * time.Hour)
//	events := node.Messages()
package assenttest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"assent"
	"assent/internal/hook"
)

func init() { hook.StartSharedGoroutines() }

// Node is a development node during one test. Its methods fail that test, so call them from its goroutine.
type Node struct {
	t         testing.TB
	endpoints []string
	resources map[string]bool // those that this test has registered
}

// Message is one that a service has sent through the outbox.
type Message struct {
	URL, Key string
	Payload  []byte // JSON, unless the sender has given bytes
	Headers  map[string]string
}

// Start connects the service to an empty development node until the test ends, as Serve describes.
//
// The node is the one at ASSENT_TEST_ENDPOINTS. Without that variable, the first test of a package starts the program
// ASSENTD, or else assentd from the PATH, which ends with the tests. Tests share that node, so they cannot be parallel.
// The tests of several packages take turns if they share a database or a node, from Start on. A test may run in
// synctest.Test, where its own clock stands still.
func Start[Tx any](t testing.TB, service *assent.Service[Tx], dataSource string) *Node {
	t.Helper()
	endpoints, err := findEndpoints()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("ASSENT_ENDPOINTS", strings.Join(endpoints, ",")) // for other programs; it also refuses a parallel test
	t.Setenv("ASSENT_PROPAGATION_KEY", findKey())
	for _, name := range []string{"ASSENT_NAMESPACE", "ASSENT_TOKEN", "ASSENT_CA_FILE", "ASSENT_CLUSTER_IDENTITY"} {
		t.Setenv(name, "")
	}
	n := &Node{t: t, endpoints: endpoints, resources: map[string]bool{}}
	lockAmongProcesses(t, "the node "+strings.Join(endpoints, ","))
	n.request(http.MethodPost, "/dev/reset", struct{}{}, nil) // which ends a skip that an earlier test has abandoned
	n.Serve(service, dataSource)
	n.request(http.MethodPost, "/dev/reset", struct{}{}, nil)
	return n
}

// Serve connects a further service to the node. Its settings are replaced until the test ends, and its callbacks are
// served on a free port. If it has a Config.Resource, its database is registered under that name, and the node takes over
// and empties its outbox. The data source is the text with which pgx or go-sql-driver/mysql connects to that database.
func (n *Node) Serve[Tx any](service *assent.Service[Tx], dataSource string) {
	n.t.Helper()
	opened := hook.Open(service)
	if opened.Resource != "" && !n.resources[opened.Resource] {
		n.resources[opened.Resource] = true
		n.registerDatabase(opened.Resource, adaptDatabase[Tx](opened), dataSource)
	}
	server := httptest.NewUnstartedServer(service.Handler(http.NotFoundHandler()))
	url := "http://" + server.Listener.Addr().String()
	n.t.Cleanup(opened.Redirect(hook.Target{Endpoints: n.endpoints, Key: findKey(), URL: url, Resource: opened.Resource}))
	server.Start()
	n.t.Cleanup(server.Close)
	n.cleanUpWith(http.MethodPost, "/dev/reset", struct{}{})
	var probe struct{ Service, Error string }
	if n.request(http.MethodPost, "/service/probe", map[string]string{"url": url}, &probe); probe.Service == "" {
		n.t.Fatalf("assenttest: the node cannot reach the test at %s, so it must share the test's network: %s", url, probe.Error)
	}
}

// nodeClient has no timeout, because the node limits its own waits, and a repeated skip would pass its time twice.
var nodeClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func (n *Node) send(method, path string, body, data any) (err error) {
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, "http://"+strings.TrimPrefix(n.endpoints[0], "http://")+"/api/v1"+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := nodeClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	parsed := struct {
		Data  any
		Error *assent.Error
	}{Data: data}
	if err := json.NewDecoder(response.Body).Decode(&parsed); err != nil {
		return fmt.Errorf("%s is no response of a node: %w", response.Status, err)
	} else if parsed.Error != nil {
		return parsed.Error
	}
	return nil
}

func (n *Node) request(method, path string, body, data any) {
	n.t.Helper()
	if err := n.send(method, path, body, data); err != nil {
		n.t.Fatalf("assenttest: %s: %v", path, err)
	}
}

// cleanUpWith does not fail the test, which may have stopped its database by then. The next test resets the node too.
func (n *Node) cleanUpWith(method, path string, body any) {
	n.t.Cleanup(func() {
		if err := n.send(method, path, body, nil); err != nil {
			n.t.Logf("assenttest: %s: %v", path, err)
		}
	})
}

// WaitOption changes one call of WaitIdle or Skip.
type WaitOption int

// AllowFailures is for a test that expects a callback, a run or a delivery to keep failing.
const AllowFailures WaitOption = 1

// WaitIdle returns when the node has read every outbox, and has nothing to do but wait for a date or a signal. It fails
// the test with the last error of a call that keeps failing, or after ten seconds with the work that is still going on.
func (n *Node) WaitIdle(options ...WaitOption) {
	n.t.Helper()
	n.request(http.MethodPost, "/dev/idle", map[string]any{"allowFailures": slices.Contains(options, AllowFailures)}, nil)
}

// Skip lets that time pass on the node, which meets the deadlines in their order and is then idle, as after WaitIdle. It
// does not change the clock of the test or of the database.
func (n *Node) Skip(duration time.Duration, options ...WaitOption) {
	n.t.Helper()
	body := map[string]any{"ms": duration.Milliseconds(), "allowFailures": slices.Contains(options, AllowFailures)}
	n.request(http.MethodPost, "/dev/skip", body, nil)
}

// Messages waits until the node is idle, and returns the messages that it has sent during this test, in their order.
// One for a broker that is not registered counts as delivered.
func (n *Node) Messages() []Message {
	n.t.Helper()
	n.WaitIdle(AllowFailures) // a receiver need not exist
	var sent struct{ Messages []listedMessage }
	n.request(http.MethodGet, "/dev/messages", nil, &sent)
	messages := make([]Message, len(sent.Messages))
	for i, m := range sent.Messages {
		messages[i] = Message{m.URL, m.Key, m.decodePayload(), m.Headers}
	}
	return messages
}

// listedMessage is a message as the node lists it.
type listedMessage struct {
	URL, Key      string
	Headers       map[string]string
	Payload       json.RawMessage
	PayloadBase64 []byte
}

// decodePayload returns the bytes that were sent. The node lists a text as a string, and a tombstone as null.
func (m listedMessage) decodePayload() []byte {
	var text *string
	switch {
	case m.PayloadBase64 != nil:
		return m.PayloadBase64
	case strings.Contains(m.Headers["Content-Type"], "json") || json.Unmarshal(m.Payload, &text) != nil:
		return m.Payload
	case text == nil:
		return nil
	}
	return []byte(*text)
}
