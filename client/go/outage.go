package assent

import (
	"sync"
	"time"
)

const (
	outageDelay          = 5 * time.Second
	outageAttemptTimeout = time.Second
)

// outage tells whether the cluster is down: every node has failed, and none has responded for outageDelay since.
type outage struct {
	mu     sync.Mutex
	failed map[string]bool
	begins time.Time // zero unless every node has failed
}

func (o *outage) noteFailure(node string, nodes []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.failed == nil {
		o.failed = map[string]bool{}
	}
	o.failed[node] = true
	for _, other := range nodes {
		if !o.failed[other] {
			return
		}
	}
	if o.begins.IsZero() {
		o.begins = time.Now().Add(outageDelay)
	}
}

func (o *outage) noteResponse() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failed, o.begins = nil, time.Time{}
}

// limitPause shortens a pause so that it ends when the cluster is down. The result is not positive from then on.
func (o *outage) limitPause(pause time.Duration) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.begins.IsZero() {
		return pause
	}
	return min(pause, time.Until(o.begins))
}

func (o *outage) isDown() bool { return o.limitPause(1) <= 0 }
