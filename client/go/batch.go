package assent

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxSharedBytes    = 16 << 10
	maxBatchMembers   = 64
	maxQueueDelay     = 20 * time.Millisecond
	conclusionTimeout = time.Minute
	concludePath      = "/transaction/conclude"
)

// queue has the requests that wait for a batch.
type queue struct {
	mu       sync.Mutex
	members  []*member
	inFlight int
	timer    *time.Timer // runs while there are members
}

type member struct {
	*encodedRequest
	done chan attemptResult // nil for a conclusion, which nobody awaits
}

// share makes the first attempt of a request, together with others if there are any.
func (c *Client) share(ctx context.Context, r *encodedRequest) attemptResult {
	q := &c.queue
	q.mu.Lock()
	if q.inFlight == 0 && len(q.members) == 0 {
		q.inFlight++
		q.mu.Unlock()
		defer c.endFlight()
		return c.attemptFirst(ctx, r)
	}
	m := &member{r, make(chan attemptResult, 1)}
	c.enqueue(m, q.inFlight == 0)
	q.mu.Unlock()
	select {
	case result := <-m.done:
		return result
	case <-ctx.Done():
		q.mu.Lock()
		defer q.mu.Unlock()
		if i := slices.Index(q.members, m); i >= 0 {
			q.members = slices.Delete(q.members, i, i+1)
			return attemptResult{verdict: notRun, err: ctx.Err()}
		}
		return attemptResult{verdict: mayHaveRun, err: ctx.Err()}
	}
}

// enqueue needs the queue's lock.
func (c *Client) enqueue(m *member, leavesNow bool) {
	q := &c.queue
	switch q.members = append(q.members, m); {
	case leavesNow || len(q.members) == maxBatchMembers:
		c.dispatch()
	case q.timer == nil:
		q.timer = time.AfterFunc(maxQueueDelay, c.flush)
	case len(q.members) == 1:
		q.timer.Reset(maxQueueDelay)
	}
}

// dispatch needs the queue's lock. A goroutine sends the batch, so that no member's cancellation ends it.
func (c *Client) dispatch() {
	q := &c.queue
	if members := q.members; len(members) > 0 {
		if q.members = nil; q.timer != nil {
			q.timer.Stop()
		}
		q.inFlight++
		c.background.start(func() { c.sendMembers(members) })
	}
}

func (c *Client) flush() {
	c.queue.mu.Lock()
	defer c.queue.mu.Unlock()
	c.dispatch()
}

func (c *Client) endFlight() {
	q := &c.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight--
	if slices.ContainsFunc(q.members, func(m *member) bool { return m.done != nil }) {
		c.dispatch()
	}
}

func (c *Client) sendMembers(members []*member) {
	results := c.attemptBatch(members)
	c.endFlight()
	for i, m := range members {
		if m.done != nil {
			m.done <- results[i]
		} else {
			c.repeatConclusion(m.encodedRequest, results[i])
		}
	}
}

// encodeBatch does not pass over the bodies again.
func encodeBatch(members []*member) []byte {
	text := append(make([]byte, 0, 1024*len(members)), `{"requests":[`...)
	for _, m := range members {
		text = append(append(append(text, `{"path":"`...), m.path...), `","body":`...)
		text = append(text, m.body...)
		if m.key != "" {
			text = append(append(append(text, `,"idempotencyKey":"`...), m.key...), '"')
		}
		for _, name := range traceHeaders {
			if value := m.trace.Get(name); value != "" {
				quoted, _ := json.Marshal(value)
				text = append(append(text, `,"`+name+`":`...), quoted...)
			}
		}
		text = append(text, "},"...)
	}
	return append(text[:len(text)-1], "]}"...)
}

func (c *Client) attemptBatch(members []*member) []attemptResult {
	if len(members) == 1 {
		return []attemptResult{c.attemptFirst(c.life, members[0].encodedRequest)}
	}
	whole := c.attemptFirst(c.life, &encodedRequest{method: http.MethodPost, path: "/batch", body: encodeBatch(members)})
	var batch struct {
		Responses []envelope `json:"responses"`
	}
	if whole.err == nil && (json.Unmarshal(whole.data, &batch) != nil || len(batch.Responses) != len(members)) {
		whole.verdict, whole.err = mayHaveRun, errors.New("the response to a batch does not have its members")
	} else if whole.err != nil && whole.verdict != mayHaveRun { // another member may be the cause, so each tries alone
		whole.verdict = notRun
	}
	results := slices.Repeat([]attemptResult{whole}, len(members))
	for i := range results {
		if r := &results[i]; whole.err == nil {
			r.verdict, r.data, r.err = batch.Responses[i].judge()
		}
	}
	return results
}

type conclusion struct {
	XID       string `json:"xid"`
	Branch    string `json:"branch"`
	Committed bool   `json:"committed"`
}

// checkConclusion takes the response to a conclusion.
func checkConclusion(state State, err error) error {
	if err == nil && (state.Outcome != "" || slices.Contains([]string{"ROLLING_BACK", "ROLLED_BACK", "STOPPED"}, state.Status)) {
		return errors.New(strings.TrimSpace("its status is " + state.Status + " " + state.Outcome))
	}
	return err
}

func (c *Client) conclude(ctx context.Context, key rowKey, wait time.Duration) error {
	r := request{method: http.MethodPost, path: concludePath, body: conclusion{key.xid, key.branch, true}}
	if wait > 0 || c.test != nil { // a node is not idle while a conclusion is queued
		var state State
		awaited := r
		awaited.wait, awaited.isUrgent, awaited.data = wait, true, &state
		err := c.send(ctx, awaited)
		if wait > 0 && (err == nil || hasCode(err, "TXN_NOT_FOUND")) {
			return checkConclusion(state, err)
		} else if err == nil {
			return nil
		}
	}
	if encoded, err := c.encode(ctx, r); err == nil {
		encoded.end = time.Now().Add(conclusionTimeout)
		c.queue.mu.Lock()
		defer c.queue.mu.Unlock()
		c.enqueue(&member{encodedRequest: encoded}, false)
	}
	return nil
}

// repeatConclusion may fail, since the cluster then queries the caller's row.
func (c *Client) repeatConclusion(r *encodedRequest, first attemptResult) {
	if first.err == nil {
		return
	}
	c.background.start(func() {
		if _, err := c.repeat(c.life, r, first, 0); err != nil {
			c.config.getLogger().Warn("assent: a commit is left to the cluster's query", "conclusion", string(r.body), "error", err)
		}
	})
}
