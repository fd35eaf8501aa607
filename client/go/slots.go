package assent

// A service makes as many calls of processes at once as it has connections. The other processes wait in the cluster,
// where no timeout runs for them.

import (
	"errors"
	"time"
)

const (
	defaultRunSlots = 10
	maxSlotWait     = 2 * time.Second
)

var errBusy = errors.New("assent: all connections of this instance serve other processes")

func (s *Service[Tx]) makeRunSlots() chan struct{} {
	if limited, ok := s.db.(LimitedDatabase); ok && limited.GetPoolSize() > 0 {
		return make(chan struct{}, limited.GetPoolSize())
	}
	return make(chan struct{}, defaultRunSlots)
}

// takeSlot returns only if the run has one, which it keeps until its end.
func (r *Run[Tx]) takeSlot() {
	if r.hasSlot {
		return
	}
	select {
	case r.service.getRunSlots() <- struct{}{}:
		r.hasSlot = true
	case <-time.After(maxSlotWait):
		r.isBusy = true
		r.stop(nil)
	}
}

func (r *Run[Tx]) releaseSlot() {
	if r.hasSlot {
		<-r.service.getRunSlots()
	}
}
