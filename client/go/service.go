package assent

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
)

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// Service runs the steps, the callers, the processes and the outbox of one database. Goroutines may share it.
type Service[Tx any] struct {
	*Client
	db     Database[Tx]
	locals sync.Map // the *local of each open transaction that the library has begun, by its Executor

	stepsMu   sync.RWMutex
	steps     map[string]*step[Tx] // by their present and former names
	processes map[string]*process[Tx]

	getRunSlots func() chan struct{} // has a value for each run that makes calls

	guardTable   cached[guardTable]
	nextLocateMs atomic.Int64
	table        cached[outboxTable]
	isNotifying  atomic.Bool
	probeNow     chan struct{} // cuts the probe's pause short

	activity  activity // transactions, steps and callbacks
	isClosing atomic.Bool
	stop      context.CancelFunc
}

// NewService checks the settings, and starts the work in the background. It needs neither the cluster nor the
// database to be up.
func NewService[Tx any](db Database[Tx], config Config) (*Service[Tx], error) {
	client, err := NewClient(config)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Service[Tx]{Client: client, db: db, steps: map[string]*step[Tx]{}, processes: map[string]*process[Tx]{},
		probeNow: make(chan struct{}, 1), stop: stop}
	s.getRunSlots = sync.OnceValue(s.makeRunSlots) // the application may still limit its pool
	if len(client.site.Load().nodes) > 0 {
		s.background.start(func() { s.probeEachCluster(ctx) })
		s.background.start(func() { s.pruneRegularly(ctx) })
	}
	return s, nil
}

// Close refuses new transactions, and waits for the running ones and for running steps and callbacks. It then tells
// the cluster of the last commits, for five seconds at most.
func (s *Service[Tx]) Close() {
	s.isClosing.Store(true)
	s.stop()
	s.activity.wait()
	s.flush()
	defer time.AfterFunc(attemptTimeout, s.endLife).Stop()
	s.background.wait()
	s.http.CloseIdleConnections()
}

func (s *Service[Tx]) declare(declared *step[Tx]) {
	s.stepsMu.Lock()
	defer s.stepsMu.Unlock()
	for _, name := range declared.names {
		if !namePattern.MatchString(name) || name == callerName || name == probeName || name == processName || s.steps[name] != nil {
			panic(fmt.Sprintf("assent: the name %q of a step is taken, or has more than letters, digits and ._-", name))
		}
		s.steps[name] = declared
	}
}

func (s *Service[Tx]) findStep(name string) *step[Tx] {
	s.stepsMu.RLock()
	defer s.stepsMu.RUnlock()
	return s.steps[name]
}

func (s *Service[Tx]) canDecide() bool { return s.config.URL != "" && len(s.config.Keys) > 0 }

// checkCallbacks fails if the cluster could not call this service.
func (s *Service[Tx]) checkCallbacks(ctx context.Context) error {
	if !s.canDecide() && ctx.Value(clusterKey{}) == nil {
		return suggestFixture(errors.New("assent: set ASSENT_SERVICE_URL, at which the nodes reach this service, and ASSENT_PROPAGATION_KEY"))
	}
	return nil
}

// prepareStep returns the table of the step's guard row.
func (s *Service[Tx]) prepareStep(ctx context.Context) (table guardTable, err error) {
	if err = s.checkCallbacks(ctx); err == nil {
		table, err = s.locate(ctx)
	}
	if err == nil && s.site.Load().clusterRow.value.Load() == nil && ctx.Value(clusterKey{}) == nil {
		_, err = s.recordCluster(ctx)
	}
	return table, err
}

// makeSigningKey needs no key in CheckSteps.
func (s *Service[Tx]) makeSigningKey(name, branch string) string {
	if len(s.config.Keys) == 0 {
		return ""
	}
	return deriveKey(s.config.Keys[0], name, branch)
}

func (s *Service[Tx]) chooseCluster(ctx context.Context) cluster {
	if simulated, ok := ctx.Value(clusterKey{}).(cluster); ok {
		return simulated
	}
	return s.Client
}
