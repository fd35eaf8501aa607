package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"
)

var errSimulated = errors.New("assent: CheckSteps refuses this commit")

// simulation stands for the cluster, and calls each callback twice.
type simulation[Tx any] struct {
	service   *Service[Tx]
	mayCommit bool

	mu      sync.Mutex
	steps   []*registration
	results map[string]any // by branch, if the table has no column for them
	failure error
}

// runCallback has none of the values of the caller's context, like a call of the cluster.
func (m *simulation[Tx]) runCallback(op string, step *registration) {
	body, err := json.Marshal(fields{"payload": step.Payload, "resultKind": "JSON", "result": m.results[step.Branch]})
	ctx, declared := context.WithValue(context.Background(), clusterKey{}, cluster(m)), m.service.findStep(step.Step)
	for i := 0; i < 2 && err == nil && (op == "cancel" || declared.confirm != nil); i++ {
		_, err = m.service.runCallback(ctx, declared, op, rowKey{step.XID, step.Branch}, body)
	}
	if err != nil && m.failure == nil {
		m.failure = fmt.Errorf("assent: the %s of the step %s has failed: %w", op, step.Step, err)
	}
}

func (m *simulation[Tx]) conclude(context.Context, rowKey, time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, step := range m.steps {
		m.runCallback("confirm", step)
	}
	return nil
}

// send confirms no announcement, so the caller delegates.
func (m *simulation[Tx]) send(ctx context.Context, r request) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r.path {
	case stepPath:
		step := r.body.(*registration)
		if r.data.(*registered).XID = step.XID; step.Step != "" {
			m.steps = append(m.steps, step)
		}
	case changePath:
		change := r.body.(fields)
		m.results[change["branch"].(string)] = change["result"]
	case "/transaction/delegate":
		if !m.mayCommit {
			return errSimulated
		}
		return json.Unmarshal([]byte(`{"status": "PREPARING"}`), r.data)
	case "/transaction/rollback":
		for _, step := range slices.Backward(m.steps) {
			m.runCallback("cancel", step)
		}
		if s := m.service; s.isRecording() { // the messages that have waited for the commit
			return s.runStatement(ctx, "delete from "+s.test.RecordingTable+" where parent = ?", r.body.(fields)["xid"])
		}
	}
	return nil
}

// joinCheck runs a transaction that the work of CheckSteps opens within the one that CheckSteps has begun.
func (s *Service[Tx]) joinCheck(ctx context.Context, work func(context.Context, Tx) error) (isJoined bool, err error) {
	if ctx.Value(checkKey{}) != true {
		return false, nil
	}
	l := s.findLocal(ctx)
	if l == nil || l.role != roleCaller {
		return false, nil
	}
	t := l.global
	if err = work(context.WithValue(ctx, checkKey{}, false), l.tx); err == nil {
		err = t.read().failure
	}
	if err != nil {
		t.update(func(p *progress) { p.fail(err) })
		return true, &OutcomeError{t.xid, ErrRolledBack, err}
	}
	return true, nil
}

// CheckSteps tests the steps of a service with its database, but without a cluster. It runs work as a transaction
// whose commit fails, and returns an error unless the compensations restore the state that observe reads. It then
// commits work, and returns the state after the confirms. Work must call a step, and no other service.
//
// Work may call Transaction or Consume with its context, which then share that transaction. Its messages and processes
// are discarded, unless assenttest.Record records them.
func CheckSteps[Tx, State any](ctx context.Context, s *Service[Tx], work func(context.Context, Tx) error,
	observe func() State) (State, error) {
	run := func(mayCommit bool) error {
		simulated := &simulation[Tx]{service: s, mayCommit: mayCommit, results: map[string]any{}}
		err := s.Transaction(context.WithValue(ctx, clusterKey{}, cluster(simulated)), func(ctx context.Context, tx Tx) error {
			return work(context.WithValue(ctx, checkKey{}, true), tx)
		})
		simulated.mu.Lock() // the rollback goes on after the end of ctx
		defer simulated.mu.Unlock()
		if simulated.failure != nil {
			return simulated.failure
		} else if err == nil && len(simulated.steps) == 0 {
			return errors.New("assent: the work of CheckSteps has called no step")
		}
		return err
	}
	before := observe()
	if err := run(false); !errors.Is(err, errSimulated) {
		return before, err
	}
	if after := observe(); !reflect.DeepEqual(before, after) {
		return after, fmt.Errorf("assent: the compensations have left %+v instead of %+v", after, before)
	}
	err := run(true)
	return observe(), err
}
