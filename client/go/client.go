package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"assent/internal/hook"
)

const (
	requestTimeout = 15 * time.Second
	attemptTimeout = requestTimeout / 3
	maxPause       = time.Second
)

var errNoNode = errors.New("assent: no node is given: set ASSENT_ENDPOINTS")

type fields = map[string]any

// cluster is a Client, or the simulation of CheckSteps.
type cluster interface {
	send(ctx context.Context, r request) error
	// conclude reports a commit. It waits that long for the confirms, and repeats the report in the background.
	// It fails only if it has waited, and a restore or an operator has intervened.
	conclude(ctx context.Context, key rowKey, wait time.Duration) error
}

// request is one to the cluster. The response's data is decoded into data, unless that is nil.
type request struct {
	method, path string
	wait         time.Duration
	body, data   any
	isUrgent     bool // a step or a commit waits for it, so it fails quickly in an outage
	isShared     bool // it may travel in a batch
}

// encodedRequest has what is the same in all attempts.
type encodedRequest struct {
	method, path string
	body         []byte
	key          string // for idempotency
	trace        http.Header
	wait         time.Duration
	isUrgent     bool
	end          time.Time // of its last attempt
	site         *site     // where it is repeated, until that cluster refuses it
	generation   *string   // the last one that a response of the site had before its first attempt
}

// bind chooses the cluster of the next attempts. A request without a key may also run in a restored one.
func (r *encodedRequest) bind(here *site) {
	if r.site = here; r.key != "" {
		r.generation = here.generation.Load()
	}
}

// Client sends requests to the nodes of the cluster that has its namespace. Goroutines may share it.
type Client struct {
	config Config
	http   *http.Transport // follows no redirects
	site   atomic.Pointer[site]

	queue      queue
	background activity
	life       context.Context // of the requests in the background
	endLife    context.CancelFunc

	test *hook.Target // nil unless assenttest has replaced the settings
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
	transport := &http.Transport{TLSClientConfig: config.TLS, MaxIdleConnsPerHost: 64, IdleConnTimeout: 5 * time.Second, DisableCompression: true}
	c := &Client{config: config, http: transport}
	c.site.Store(newSite(nodes, config.ClusterIdentity))
	c.beginLife()
	return c, nil
}

func (c *Client) beginLife() { c.life, c.endLife = context.WithCancel(context.Background()) }

// runDetached runs a clean-up that the end of ctx does not stop, but waits for it only until then.
func (c *Client) runDetached(ctx context.Context, work func(context.Context)) {
	detached, cancel := detach(ctx)
	stop, done := context.AfterFunc(c.life, cancel), make(chan struct{})
	c.background.start(func() {
		defer close(done)
		defer cancel()
		defer stop()
		work(detached)
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Format prints the settings of a Client or a Service without their secrets.
func (c *Client) Format(state fmt.State, verb rune) { c.config.Format(state, verb) }

// Do sends any request of the HTTP API, whose path is below /api/v1, and decodes the response's data into data.
// Both body and data may be nil. The error is an *Error, or matches ErrUnknown if the request may have run.
func (c *Client) Do(ctx context.Context, method, path string, body, data any) error {
	return c.send(ctx, request{method: method, path: path, body: body, data: data})
}

func (c *Client) encode(ctx context.Context, r request) (encoded *encodedRequest, err error) {
	here := c.site.Load()
	if len(here.nodes) == 0 {
		return nil, suggestFixture(errNoNode)
	}
	encoded = &encodedRequest{method: r.method, path: r.path, trace: c.readTrace(ctx), wait: r.wait, isUrgent: r.isUrgent,
		end: time.Now().Add(requestTimeout + r.wait)}
	if r.method != http.MethodGet && r.path != concludePath {
		encoded.key = drawHex(16)
	}
	encoded.bind(here)
	if r.wait > 0 {
		encoded.path += fmt.Sprintf("?waitMs=%d", r.wait.Milliseconds())
	}
	if r.body != nil {
		encoded.body, err = json.Marshal(r.body)
	}
	return encoded, err
}

func (c *Client) send(ctx context.Context, r request) error {
	encoded, err := c.encode(ctx, r)
	if err != nil {
		return err
	}
	var first attemptResult
	quickTries := 0
	if here := encoded.site; r.isUrgent && here.outage.isDown() {
		first, quickTries = c.attempt(ctx, here, encoded, here.current.Load(), nil, outageAttemptTimeout), len(here.nodes)-1
	} else if r.isShared && len(encoded.body) <= maxSharedBytes {
		first = c.share(ctx, encoded)
	} else {
		first = c.attemptFirst(ctx, encoded)
	}
	data, err := c.repeat(ctx, encoded, first, quickTries)
	if err == nil && r.data != nil && len(data) > 0 {
		if err = json.Unmarshal(data, r.data); err != nil {
			return &OutcomeError{outcome: ErrUnknown, cause: fmt.Errorf("the response cannot be decoded: %w", err)}
		}
	}
	return err
}

func (c *Client) attemptFirst(ctx context.Context, r *encodedRequest) attemptResult {
	here := c.site.Load()
	return c.attempt(ctx, here, r, here.current.Load(), nil, attemptTimeout+r.wait)
}

// repeat makes the attempts after the first. While the cluster is down, an urgent request gets only quickTries.
func (c *Client) repeat(ctx context.Context, r *encodedRequest, last attemptResult, quickTries int) (json.RawMessage, error) {
	var generation *string
	isInDoubt, moves := false, 0
	for pause := time.Millisecond; last.verdict != settled; pause = min(2*pause, maxPause) {
		if (last.verdict == mayHaveRun || last.isRepeated) && r.method != http.MethodGet {
			isInDoubt, generation = true, r.generation
		}
		if hasCode(last.err, movedCode) && moves < maxMoves {
			var hasFollowed bool
			if last, hasFollowed = c.follow(ctx, r.site, last, r.end); hasFollowed {
				moves++
			}
			if target := c.site.Load(); target != r.site { // it has the source's stored responses
				generation = nil
				r.bind(target)
			}
		}
		if r.isUrgent {
			pause = max(r.site.outage.limitPause(pause), time.Millisecond)
		}
		limit := min(attemptTimeout+r.wait, time.Until(r.end)-pause)
		mayRepeat := last.verdict != rejected && limit > 0 && ctx.Err() == nil
		if mayRepeat && !(r.isUrgent && r.site.outage.isDown()) {
			mayRepeat = sleep(ctx, pause)
		}
		if r.isUrgent && r.site.outage.isDown() {
			mayRepeat, limit = mayRepeat && quickTries > 0, outageAttemptTimeout
			quickTries--
		}
		if !mayRepeat {
			return nil, explainFailure(ctx, last, isInDoubt)
		}
		last = c.attempt(ctx, r.site, r, last.turn+1, generation, limit)
	}
	return last.data, last.err
}

func explainFailure(ctx context.Context, last attemptResult, isInDoubt bool) error {
	if ended := ctx.Err(); ended != nil && last.verdict != rejected && !errors.Is(last.err, ended) {
		last.err = fmt.Errorf("%w: %w", last.err, ended)
	}
	if isInDoubt {
		return &OutcomeError{outcome: ErrUnknown, cause: last.err}
	}
	if _, isRefusal := errors.AsType[*Error](last.err); last.verdict == mayHaveRun && !isRefusal { // a read without a response
		return fmt.Errorf("%w: %w", &Error{Code: "UNREACHABLE", Message: "no node has responded", Retryable: true}, last.err)
	}
	return last.err
}
