package assent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"
)

const (
	identityTimeout  = time.Second
	clusterHeader    = "Assent-Cluster"
	generationHeader = "Assent-Cluster-Generation"
)

// What is known after an attempt.
type verdict int

const (
	notRun verdict = iota
	mayHaveRun
	rejected // a refusal that says nothing about earlier attempts
	settled  // a success, or a refusal that is stored for all attempts of the request
)

// attemptResult is the end of one attempt.
type attemptResult struct {
	verdict    verdict
	data       json.RawMessage
	err        error
	turn       uint32 // selects the node
	isRepeated bool   // by net/http, so an earlier copy may have run
}

// envelope is a response of the cluster. Only a member of a batch has its Status.
type envelope struct {
	Status  int             `json:"status"`
	Success bool            `json:"success"`
	Data    json.RawMessage `json:"data"`
	Error   *Error          `json:"error"`
}

func (e *envelope) judge() (verdict, json.RawMessage, error) {
	switch {
	case e.Success:
		return settled, e.Data, nil
	case e.Error == nil:
		return mayHaveRun, nil, fmt.Errorf("HTTP %d without a response of assent", e.Status)
	case e.Status == 307 || e.Status == 429 || e.Status == 503 || e.Status == 507 || e.Error.Code == "FOREIGN":
		return notRun, nil, e.Error
	case e.Status >= 500 && e.Status != 501:
		return mayHaveRun, nil, e.Error
	case e.Status == 404 || e.Status == 409 || e.Status == 422:
		e.Error.isFinal = true
		return settled, nil, e.Error
	default:
		e.Error.isFinal = e.Error.Code != movedCode // until the client follows, or its endpoints are corrected
		return rejected, nil, e.Error
	}
}

func (c *Client) readIdentity(ctx context.Context, node string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, node+"/livez", nil)
	if err != nil {
		return ""
	}
	response, err := c.http.RoundTrip(request)
	if err != nil {
		return ""
	}
	response.Body.Close()
	return strings.TrimPrefix(response.Header.Get(clusterHeader), "unknown")
}

// readIdentities gives one value for each node, which is empty unless that states its identity.
func (c *Client) readIdentities(ctx context.Context, nodes []string) <-chan string {
	found := make(chan string, len(nodes))
	for _, node := range nodes {
		go func() { found <- c.readIdentity(ctx, node) }()
	}
	return found
}

func (c *Client) findIdentity(ctx context.Context, here *site) (string, error) {
	return here.identity.get(ctx, func(ctx context.Context) (string, error) { return c.askIdentity(ctx, here) })
}

func (c *Client) askIdentity(ctx context.Context, here *site) (identity string, err error) {
	if len(here.nodes) == 0 {
		return "", suggestFixture(errNoNode)
	}
	limit := attemptTimeout
	if here.outage.isDown() {
		limit = outageAttemptTimeout
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	found := c.readIdentities(limited, here.nodes)
	for range here.nodes {
		switch theirs := <-found; {
		case theirs != "" && identity == "":
			identity = theirs
			defer time.AfterFunc(identityTimeout, cancel).Stop()
		case theirs != "" && theirs != identity:
			return "", &Error{Code: "FOREIGN", Message: fmt.Sprintf("the endpoints belong to the clusters %s and %s", identity, theirs)}
		}
	}
	if identity != "" {
		return identity, nil
	}
	for _, node := range here.nodes {
		if ctx.Err() == nil {
			here.outage.noteFailure(node, here.nodes)
		}
	}
	return "", suggestFixture(&Error{Code: "UNREACHABLE", Message: "no node responds at " + strings.Join(here.nodes, ", "), Retryable: true})
}

// attempt sends a request to the node of that turn. The generation is nil unless an earlier attempt may have run.
func (c *Client) attempt(ctx context.Context, here *site, r *encodedRequest, turn uint32, generation *string, limit time.Duration) attemptResult {
	identity, err := c.findIdentity(ctx, here)
	if hasCode(err, "FOREIGN") {
		return attemptResult{verdict: rejected, err: err}
	} else if err != nil {
		return attemptResult{verdict: notRun, err: err, turn: turn}
	}
	var connections atomic.Int32
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	limited = httptrace.WithClientTrace(limited, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }})
	node := here.nodes[turn%uint32(len(here.nodes))]
	request, err := http.NewRequestWithContext(limited, r.method, node+"/api/v1"+r.path, bytes.NewReader(r.body))
	if err != nil {
		return attemptResult{verdict: rejected, err: err}
	}
	request.GetBody = nil // with it, net/http would repeat the request after a broken connection
	c.setHeaders(request.Header, r, identity, generation)
	result, hasResponded := c.exchange(here, request)
	result.turn, result.isRepeated = turn, connections.Load() > 1
	if connections.Load() == 0 && result.err != nil {
		result.verdict, result.err = notRun, &Error{Code: "UNREACHABLE", Message: result.err.Error(), Retryable: true}
	}
	if hasResponded && !hasCode(result.err, "NO_LEADER") {
		here.outage.noteResponse()
	} else if ctx.Err() == nil {
		here.outage.noteFailure(node, here.nodes)
	}
	if result.verdict == settled || result.verdict == rejected {
		here.current.Store(turn)
	} else if !errors.Is(ctx.Err(), context.Canceled) {
		here.current.CompareAndSwap(turn, turn+1)
	}
	return result
}

func (c *Client) setHeaders(header http.Header, r *encodedRequest, identity string, generation *string) {
	for _, pair := range [...][2]string{{"Content-Type", "application/json"}, {clusterHeader, identity}, {"Idempotency-Key", r.key},
		{"X-Assent-Namespace", c.config.Namespace}, {"Assent-Application", c.config.Application}} {
		if pair[1] != "" {
			header[pair[0]] = []string{pair[1]}
		}
	}
	if c.config.Token != "" {
		header.Set("Authorization", "Bearer "+c.config.Token)
	}
	if generation != nil {
		header.Set(generationHeader, *generation)
	}
	for name, values := range r.trace {
		header[name] = values
	}
}

func (c *Client) exchange(here *site, request *http.Request) (result attemptResult, hasResponded bool) {
	response, err := c.http.RoundTrip(request)
	if err != nil {
		return attemptResult{verdict: mayHaveRun, err: err}, false
	}
	defer response.Body.Close()
	if generation := response.Header.Get(generationHeader); generation != "" && response.StatusCode == http.StatusOK {
		here.generation.Store(&generation)
	}
	var parsed envelope
	if text, err := io.ReadAll(response.Body); err != nil || json.Unmarshal(text, &parsed) != nil {
		parsed = envelope{}
	}
	parsed.Status = response.StatusCode
	result.verdict, result.data, result.err = parsed.judge()
	return result, parsed.Success || parsed.Error != nil // a proxy's error page is no response of a node
}
