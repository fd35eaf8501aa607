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
	requestTimeout   = 15 * time.Second
	identityTimeout  = time.Second
	maxPause         = time.Second
	clusterHeader    = "Assent-Cluster"
	generationHeader = "Assent-Cluster-Generation"
)

type fields = map[string]any

// cluster is a Client, or the simulation of CheckSteps.
type cluster interface {
	send(ctx context.Context, method, path string, wait time.Duration, body, data any) error
}

// Client sends requests to the nodes of one cluster. Goroutines may share it.
type Client struct {
	config     Config
	nodes      []string
	http       *http.Transport // follows no redirects
	current    atomic.Uint32   // counts the changes of the node
	identity   cached[string]
	generation atomic.Pointer[string]
}

// NewClient checks the settings. It makes no request.
func NewClient(config Config) (*Client, error) {
	config, err := config.complete()
	if err != nil {
		return nil, err
	}
	nodes, err := config.listNodes()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: config.TLS, MaxIdleConnsPerHost: 64, IdleConnTimeout: 5 * time.Second}
	return &Client{config: config, nodes: nodes, http: transport}, nil
}

// Do sends any request of the HTTP API, whose path is below /api/v1, and decodes the response's data into data.
// Both body and data may be nil. The error is an *Error, or matches ErrUnknown if the request may have run.
func (c *Client) Do(ctx context.Context, method, path string, body, data any) error {
	return c.send(ctx, method, path, 0, body, data)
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

func (c *Client) askIdentity(ctx context.Context) (identity string, err error) {
	if c.config.ClusterIdentity != "" {
		return c.config.ClusterIdentity, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/3)
	defer cancel()
	found := make(chan string, len(c.nodes))
	for _, node := range c.nodes {
		go func(node string) { found <- c.readIdentity(ctx, node) }(node)
	}
	for range c.nodes {
		switch theirs := <-found; {
		case theirs != "" && identity == "":
			identity = theirs
			defer time.AfterFunc(identityTimeout, cancel).Stop()
		case theirs != "" && theirs != identity:
			return "", &Error{Code: "FOREIGN", Message: fmt.Sprintf("the endpoints belong to the clusters %s and %s", identity, theirs)}
		}
	}
	if identity == "" {
		return "", &Error{Code: "UNREACHABLE", Message: "no node responds at " + strings.Join(c.nodes, ", "), Retryable: true}
	}
	return identity, nil
}

func (c *Client) buildHeader(ctx context.Context) http.Header {
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {drawHex(16)}}
	if c.config.Token != "" {
		header.Set("Authorization", "Bearer "+c.config.Token)
	}
	if c.config.Namespace != "" {
		header.Set("X-Assent-Namespace", c.config.Namespace)
	}
	if c.config.Application != "" {
		header.Set("Assent-Application", c.config.Application)
	}
	c.config.InjectTrace(ctx, header)
	return header
}

// What is known after an attempt.
type verdict int

const (
	settled  verdict = iota // a success, or a refusal that is stored for all attempts of the request
	rejected                // a refusal that says nothing about earlier attempts
	notRun
	mayHaveRun
)

func (c *Client) attempt(ctx context.Context, method, url string, header http.Header, body []byte, data any) (verdict, error) {
	identity, err := c.identity.get(ctx, c.askIdentity)
	if hasCode(err, "FOREIGN") {
		return rejected, err
	} else if err != nil {
		return notRun, err
	}
	var isConnected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) }})
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return rejected, err
	}
	request.Header = header.Clone()
	request.Header.Set(clusterHeader, identity)
	response, err := c.http.RoundTrip(request)
	if err != nil && !isConnected.Load() {
		return notRun, &Error{Code: "UNREACHABLE", Message: err.Error(), Retryable: true}
	} else if err != nil {
		return mayHaveRun, err
	}
	defer response.Body.Close()
	if generation := response.Header.Get(generationHeader); generation != "" && response.StatusCode == http.StatusOK {
		c.generation.Store(&generation)
	}
	return readResponse(response, data)
}

func readResponse(response *http.Response, data any) (verdict, error) {
	envelope := struct {
		Success bool
		Data    any
		Error   *Error
	}{Data: data}
	text, err := io.ReadAll(response.Body)
	if err == nil {
		err = json.Unmarshal(text, &envelope)
	}
	switch status := response.StatusCode; {
	case err != nil || (!envelope.Success && envelope.Error == nil):
		return mayHaveRun, fmt.Errorf("HTTP %d without a response of assent from %s", status, response.Request.URL.Host)
	case envelope.Success:
		return settled, nil
	case status == 429 || status == 503 || status == 507 || envelope.Error.Code == "FOREIGN":
		return notRun, envelope.Error
	case status >= 500 && status != 501:
		return mayHaveRun, envelope.Error
	case status == 404 || status == 409 || status == 422:
		envelope.Error.isFinal = true
		return settled, envelope.Error
	default:
		envelope.Error.isFinal = envelope.Error.Code != "NAMESPACE_MOVED" // until the endpoints are corrected
		return rejected, envelope.Error
	}
}

func (c *Client) send(ctx context.Context, method, path string, wait time.Duration, body, data any) (err error) {
	if len(c.nodes) == 0 {
		return errors.New("assent: no node is given: set ASSENT_ENDPOINTS")
	}
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	if wait > 0 {
		path += fmt.Sprintf("?waitMs=%d", wait.Milliseconds())
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+wait)
	defer cancel()
	header, isInDoubt := c.buildHeader(ctx), false
	for pause := time.Millisecond; ; pause *= 2 {
		turn, generation := c.current.Load(), c.generation.Load()
		limited, cancel := context.WithTimeout(ctx, requestTimeout/3+wait)
		known, err := c.attempt(limited, method, c.nodes[int(turn)%len(c.nodes)]+"/api/v1"+path, header, encoded, data)
		cancel()
		if known == settled {
			return err
		}
		if known == mayHaveRun && method != http.MethodGet && !isInDoubt {
			if isInDoubt = true; generation != nil {
				header.Set(generationHeader, *generation)
			}
		}
		if known != rejected {
			c.current.CompareAndSwap(turn, turn+1)
		}
		pause = min(pause, maxPause)
		if known != rejected && sleep(ctx, pause) {
			continue
		}
		if isInDoubt {
			return &outcomeError{ErrUnknown, err}
		}
		if _, isRefusal := errors.AsType[*Error](err); known == mayHaveRun && !isRefusal { // a read without a response
			return fmt.Errorf("%w: %w", &Error{Code: "UNREACHABLE", Message: "no node has responded", Retryable: true}, err)
		}
		return err
	}
}
