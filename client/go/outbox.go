package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"assent/internal/sqlstate"
)

const (
	createTimeout = 2 * time.Second
	notifyPause   = 200 * time.Millisecond
)

type outboxTable struct{ Table, XIDPrefix string }

type message struct {
	url                         string
	key                         *string
	headers                     map[string]string
	options                     fields
	isIndependent, isRevocation bool
	parent, parentBranch        *string // nil unless the message follows a global transaction
}

// SendOption changes one call of Service.Send.
type SendOption func(*message)

// Key sets the ordering key, of up to 128 bytes without control characters. Messages with one key are delivered in
// the order of their commits.
func Key(key string) SendOption { return func(m *message) { m.key = &key } }

// Header adds a header, such as Content-Type.
func Header(name, value string) SendOption { return func(m *message) { m.headers[name] = value } }

// Delay puts the delivery off.
func Delay(delay time.Duration) SendOption {
	return func(m *message) { m.options["delayMs"] = delay.Milliseconds() }
}

// Independent delivers the message of a step or a compensation after its own commit, whatever the global
// transaction does.
func Independent() SendOption { return func(m *message) { m.isIndependent = true } }

// Revocation declares that a compensation's message only takes back what its step has sent, although it has another
// URL. It is then discarded with the step's messages. It has no effect outside a compensation.
func Revocation() SendOption { return func(m *message) { m.isRevocation = true } }

// Send delivers payload to url if and only if tx commits. The payload is sent as JSON, unless it is a []byte; nil
// with a key is a tombstone.
//
// Outside steps, callbacks and consumers, tx may be a transaction that the application has begun. The message then
// follows that commit alone, even in a joined request. On MariaDB and MySQL, call Send after such a transaction has
// taken its locks, because the message gets its position at once.
//
// The message of a step waits until the global transaction commits, or within a process until its call does. If it is
// discarded instead, so are the compensation's messages to the same URL, unless a later message of their key has left.
// A compensation's message to another URL is then parked and flags the transaction, unless it has the option
// Independent or Revocation.
func (s *Service[Tx]) Send(ctx context.Context, tx Tx, url string, payload any, options ...SendOption) error {
	_, err := s.sendRow(ctx, tx, url, payload, options)
	return err
}

func (s *Service[Tx]) postToOutbox(ctx context.Context, verb string, data any) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	return s.Do(ctx, http.MethodPost, "/resource/"+url.PathEscape(s.config.Resource)+"/outbox/"+verb, fields{}, data)
}

// avoidSnapshot makes a query of assent_outboxes a locking read. MariaDB refuses to update a row that has changed since
// the transaction's snapshot. Earlier versions of MySQL grant no such lock with SELECT alone.
func (l *local[Tx]) avoidSnapshot(query string) string {
	if l.dialect == MySQL {
		return query + " /*M! lock in share mode */ /*!80022 for share */"
	}
	return query
}

// checkTable fails if the service uses another database than the resource, such as a copy, whose table nobody reads.
// Only if the sender's snapshot may be older than the table, a caller takes a second connection.
func (s *Service[Tx]) checkTable(ctx context.Context, l *local[Tx], table outboxTable) error {
	check := func(ctx context.Context, l *local[Tx]) error {
		statement := l.avoidSnapshot("select 1 from assent_outboxes where namespace = ? and xid_prefix = ?")
		found, err := l.readRow(ctx, []any{new(int)}, statement, s.config.Namespace, table.XIDPrefix)
		if err == nil && !found {
			return fmt.Errorf("assent: this database is not the resource %s, or its outbox is newer than the transaction", s.config.Resource)
		}
		return err
	}
	if err := check(ctx, l); err == nil || (l.monitor != nil && l.role != roleCaller) {
		return err
	}
	return s.runLocal(ctx, localPlan{}, check)
}

// findTable falls back to the database's own record, so the application can start while the cluster is down.
func (s *Service[Tx]) findTable(ctx context.Context, l *local[Tx]) (outboxTable, error) {
	return s.table.get(ctx, func(ctx context.Context) (table outboxTable, err error) {
		if s.config.Resource == "" {
			return table, errors.New("assent: the outbox needs Config.Resource, the registered name of the database")
		}
		err = s.postToOutbox(ctx, "create", &table)
		if err == nil {
			return table, s.checkTable(ctx, l, table)
		} else if refusal, ok := errors.AsType[*Error](err); ok && refusal.isFinal {
			return table, err
		}
		statement := l.avoidSnapshot("select table_name, xid_prefix from assent_outboxes where namespace = ?")
		if found, _ := l.readRow(ctx, []any{&table.Table, &table.XIDPrefix}, statement, s.config.Namespace); !found {
			return table, fmt.Errorf("assent: the outbox has no table yet, and the cluster cannot create it: %w", err)
		}
		return table, nil
	})
}

func (s *Service[Tx]) sendRow(ctx context.Context, tx Tx, url string, payload any, options []SendOption) (string, error) {
	l := &local[Tx]{dialect: s.db.Dialect(), executor: s.db.Unwrap(tx)}
	if ours, isOurs := s.locals.Load(l.executor); isOurs {
		l = ours.(*local[Tx])
	} else if outer := s.findLocal(ctx); outer != nil && outer.key.xid != "" {
		return "", errors.New("assent: a step, callback or consumer must send in the transaction that it was given")
	} else {
		defer s.notifyLeader() // which then reads the table often for a while
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isEnding {
		return "", errors.New("assent: the transaction of the message has ended")
	}
	if l.role == roleStep && strings.HasPrefix(url, processScheme) {
		return "", errors.New("assent: a step cannot start, signal or cancel a process, because its rollback could not undo that")
	}
	m := message{url: url, headers: map[string]string{}, options: fields{}}
	trace := s.readTrace(ctx)
	for _, name := range traceHeaders {
		if value := trace.Get(name); value != "" {
			m.headers[name] = value
		}
	}
	for _, option := range options {
		option(&m)
	}
	if m.key != nil && !isName(*m.key) {
		return "", errors.New("assent: the key of a message needs 1 to 128 bytes of UTF-8 without control characters")
	}
	if isNeeded, err := l.linkMessage(ctx, &m); err != nil || !isNeeded {
		return "", err
	}
	return s.insertRow(ctx, l, m, payload)
}

// isName reports whether the text fits a key, an xid or a branch.
func isName(key string) bool {
	for _, character := range key {
		if character < ' ' || character == 0x7f {
			return false
		}
	}
	return key != "" && len(key) <= 128 && utf8.ValidString(key)
}

// encodeColumn returns NULL for an empty object.
func encodeColumn[V any](object map[string]V) any {
	if len(object) == 0 {
		return nil
	}
	encoded, _ := json.Marshal(object)
	return string(encoded)
}

// encodePayload returns the two columns. The unused one is an untyped nil, because drivers differ on a nil slice.
func encodePayload(payload any, hasKey bool) (text, bytes any, err error) {
	given, isBytes := payload.([]byte)
	if given != nil {
		return nil, given, nil
	} else if isBytes || (payload == nil && hasKey) {
		return nil, nil, nil
	}
	encoded, err := json.Marshal(payload)
	return string(encoded), nil, err
}

func (s *Service[Tx]) insertRow(ctx context.Context, l *local[Tx], m message, payload any) (string, error) {
	if ctx.Value(clusterKey{}) != nil && !s.isRecording() { // CheckSteps sends nothing
		_, _, err := encodePayload(payload, m.key != nil)
		return drawID("checked-", 6), err
	}
	table, err := s.findTable(ctx, l)
	if err != nil {
		return "", err
	}
	xid := drawID(table.XIDPrefix, 6)
	if plan, isPlan := payload.(Plan); isPlan && m.url == "saga:" {
		payload = s.signPlan(plan, xid)
	} else if len(s.config.Keys) > 0 && canBeSigned(m.url) {
		m.options["signingKey"] = deriveSenderKey(s.config.Keys[0], xid)
	}
	text, bytes, err := encodePayload(payload, m.key != nil)
	if err != nil {
		return "", err
	}
	insert := "insert into " + table.Table + " (xid, url, ordering_key, payload, payload_bytes, headers, options, " +
		"parent, parent_branch) values (?, ?, ?, ?, ?, ?, ?, ?, ?)"
	if _, err = l.exec(ctx, insert, xid, m.url, m.key, text, bytes, encodeColumn(m.headers), encodeColumn(m.options),
		m.parent, m.parentBranch); err != nil {
		s.table.forget() // it may have been dropped
		return "", err
	}
	l.table, l.hasSent = table.Table, true
	if m.key != nil && s.db.Dialect() == MySQL {
		l.sentRows = append(l.sentRows, xid)
	}
	return xid, nil
}

// positionMessages orders messages after the transaction's last lock. PostgreSQL has a deferred trigger for that.
func (l *local[Tx]) positionMessages(ctx context.Context) error {
	for _, xid := range l.sentRows {
		statement := "insert into " + l.table + " (xid, url) values (?, 'void:') on duplicate key update position = values(position)"
		_, err := l.exec(ctx, statement, xid)
		if sqlstate.IsTableNewerThanSnapshot(err) { // the leader gives the row the position of this one
			_, err = l.exec(ctx, "insert into "+l.table+" (ordering_key, url) values (?, 'void:')", xid)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// notifyLeader only shortens the delay, because the leader also polls.
func (s *Service[Tx]) notifyLeader() {
	if !s.isNotifying.CompareAndSwap(false, true) {
		return
	}
	s.background.start(func() {
		defer s.isNotifying.Store(false)
		ctx := s.life
		if hasCode(s.postToOutbox(ctx, "notify", nil), "NOT_FOUND") { // a restore has lost the table's registration
			if err := s.postToOutbox(ctx, "create", nil); err != nil {
				s.config.getLogger().Error("assent: messages may not be delivered", "resource", s.config.Resource, "error", err)
			}
		}
		sleep(ctx, notifyPause)
	})
}
