package assent

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
)

// Mismatch is an open process that would stop with this code.
type Mismatch struct{ ID, Message string }

// replayCheck is what a run of Process.Check knows beyond the journal.
type replayCheck struct {
	current *Operation
}

// Check replays the journals of the open processes of this declaration, and returns those that would stop. It makes no
// call and changes nothing, so it needs no database. Run it with new code before that is deployed.
func (p *Process[Tx, I, R]) Check(ctx context.Context) (mismatches []Mismatch, err error) {
	open := []string{"ACTIVE", "SUSPENDED"}
	for listed, err := range p.List(ctx, ProcessFilter{Statuses: open}) {
		var view struct {
			processCallback
			Status  string
			Current *Operation
		}
		if err == nil {
			err = p.service.readStatus(ctx, "/process/"+url.PathEscape(listed.ID), 0, &view)
		}
		if err != nil && !hasCode(err, "TXN_NOT_FOUND") {
			return mismatches, err
		}
		if !slices.Contains(open, view.Status) || (view.Current != nil && view.Current.Kind == "restart") {
			continue
		}
		if message := p.service.replayProcess(ctx, listed.ID, view.processCallback, view.Current); message != "" {
			mismatches = append(mismatches, Mismatch{listed.ID, message})
		}
	}
	return mismatches, nil
}

// replayProcess returns the message with which a run would stop, or "".
func (s *Service[Tx]) replayProcess(ctx context.Context, id string, given processCallback, current *Operation) string {
	declared, mismatch := s.findProcess(given.Name, given.Version)
	r := s.makeRun(ctx, declared, id, given)
	r.check, r.logger = &replayCheck{current}, slog.New(slog.DiscardHandler)
	r.runFunction(given.Input, mismatch)
	if stop, isStop := r.last["stop"].(fields); isStop {
		return stop["message"].(string)
	} else if r.last != nil && r.check.isWaiting() {
		return r.check.describeMismatch(r.position, "ends")
	}
	return ""
}

// isWaiting reports whether the cluster would refuse any other operation than the current one.
func (c *replayCheck) isWaiting() bool {
	return c.current != nil && (c.current.Kind == "wait" || c.current.Kind == "sleep")
}

func (c *replayCheck) describeMismatch(position int, code string) string {
	return fmt.Sprintf("at position %d the process is in %v, but the code %s", position, operation{c.current.Kind, []string{c.current.Name}}, code)
}

// haltCheck precedes the first operation beyond the journal. It returns unless the run belongs to a check.
func (r *Run[Tx]) haltCheck(next operation) {
	if r.check == nil {
		return
	}
	if r.check.isWaiting() && !next.matches(r.check.current.Kind, r.check.current.Name) {
		r.suspend(r.check.describeMismatch(r.position, "has "+next.String()))
	}
	r.stop(nil)
}
