package assent

// Markers are guard rows that tell a compensation what its step has sent. A compensation reads them with put, because
// a plain read would take the snapshot, and a locking read of a missing row would block other branches.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
)

// These precede the branch in the column parent_branch.
const (
	undoPrefix = "!undo:" // the leader discards the row with that of the step
	parkPrefix = "!park:" // it parks the row instead
	callPrefix = "!call:" // the row of the step leaves when its call commits; this may follow one of the others
)

// The states of a step's markers.
const (
	stateSent       = stateConfirmed
	stateSentInCall = stateCompensated // only of the first
)

// hasDestinations is the token of the first marker. A step that ran on release 0.7 has 0, and no second marker.
const hasDestinations = 1

func (k rowKey) makeSentMarker() rowKey { return rowKey{k.xid, k.branch + "!sent"} }

func (k rowKey) makeDestinationMarker(url string) rowKey {
	digest := sha256.Sum256([]byte(k.branch + "\n" + url))
	return rowKey{k.xid, fmt.Sprintf("!to:%x", digest[:16])}
}

// linkMessage gives the message of a step or a compensation its parent. It returns false if no row is needed.
func (l *local[Tx]) linkMessage(ctx context.Context, m *message) (isNeeded bool, err error) {
	switch {
	case m.isIndependent && m.isRevocation:
		return false, errors.New("assent: a message cannot be both Independent and a Revocation")
	case m.isIndependent:
	case l.role == roleStep:
		return true, l.linkStepMessage(ctx, m)
	case l.role == roleCompensation:
		return l.linkCompensationMessage(ctx, m)
	}
	return true, nil
}

func (l *local[Tx]) linkStepMessage(ctx context.Context, m *message) error {
	branch, state := l.key.branch, stateSent
	if l.isInCall {
		branch, state = callPrefix+branch, stateSentInCall
	}
	m.parent, m.parentBranch = &l.key.xid, &branch
	_, err := l.put(ctx, l.key.makeSentMarker(), row{state: state, token: hasDestinations})
	if err == nil {
		_, err = l.put(ctx, l.key.makeDestinationMarker(m.url), row{state: stateSent})
	}
	return err
}

func (l *local[Tx]) linkCompensationMessage(ctx context.Context, m *message) (isNeeded bool, err error) {
	sent, err := l.put(ctx, l.key.makeSentMarker(), row{state: stateBarred})
	if err != nil || (sent.state != stateSent && sent.state != stateSentInCall) {
		return true, err
	}
	prefix := undoPrefix
	if !m.isRevocation && sent.token == hasDestinations {
		destination, err := l.put(ctx, l.key.makeDestinationMarker(m.url), row{state: stateBarred})
		if err != nil {
			return false, err
		} else if destination.state != stateSent {
			prefix = parkPrefix
		}
	}
	if sent.state == stateSentInCall {
		prefix += callPrefix
	}
	m.parent, m.parentBranch = &l.key.xid, new(prefix+l.key.branch)
	return m.key != nil || prefix != undoPrefix, nil
}
