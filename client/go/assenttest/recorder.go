package assenttest

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"assent"
	"assent/internal/hook"
)

// The columns that a service writes. MySQL's position is set again before a commit.
const (
	createPostgreSQL = `create table %s (position bigint generated always as identity, xid text primary key, url text,
		ordering_key text, payload text, payload_bytes bytea, headers text, options text, parent text, parent_branch text)`
	createMySQL = `create table %s (position bigint auto_increment unique, xid varchar(128) primary key, url text,
		ordering_key text, payload longtext, payload_bytes longblob, headers text, options text, parent text, parent_branch text)
		engine=InnoDB default charset=utf8mb4`
	processScheme = "process:"
)

// Recorder has what a service without a node has sent. Its methods fail the test, so call them from its goroutine.
type Recorder struct {
	t     testing.TB
	db    database
	table string
}

// Command is the start of a process, a signal or a cancellation.
type Command struct {
	Verb  string          // start, signal or cancel
	ID    string          // of the process
	Name  string          // of the process that is started, or of the signal
	Value json.RawMessage // the input, or the value of the signal
}

// Record lets the service do without a node until the test ends. Its messages and the commands for its processes go into
// a table of the test's own, so they count only if their transaction commits. No process runs, and a step runs only
// within assent.CheckSteps.
func Record[Tx any](t testing.TB, service *assent.Service[Tx]) *Recorder {
	t.Helper()
	opened := hook.Open(service)
	r := &Recorder{t, adaptDatabase[Tx](opened), "assent_recorded_" + strings.ToLower(rand.Text())}
	create := createPostgreSQL
	if r.db.dialect == assent.MySQL {
		create = createMySQL
	}
	r.execute(create, nil)
	t.Cleanup(func() {
		if err := r.db.run(assent.Statement{SQL: "drop table if exists " + r.table}); err != nil {
			t.Logf("assenttest: the table %s is left, perhaps because the test has closed its pool: %v", r.table, err)
		}
	})
	t.Cleanup(opened.Redirect(hook.Target{Key: findKey(), URL: "http://service.invalid", RecordingTable: r.table}))
	return r
}

// execute takes a statement with a place for the name of the table.
func (r *Recorder) execute(format string, read func(scan func(...any) error) error) {
	r.t.Helper()
	if err := r.db.run(assent.Statement{SQL: fmt.Sprintf(format, r.table), Read: read}); err != nil {
		r.t.Fatalf("assenttest: the table of recorded messages: %v", err)
	}
}

func (r *Recorder) readRows(condition string) (messages []Message) {
	r.t.Helper()
	r.execute(`select url, coalesce(ordering_key, ''), payload, payload_bytes, coalesce(headers, '{}') from %s where `+
		condition+` order by position`, func(scan func(...any) error) error {
		var m Message
		var text *string
		var headers string
		if err := scan(&m.URL, &m.Key, &text, &m.Payload, &headers); err != nil {
			return err
		}
		if text != nil {
			m.Payload = []byte(*text)
		}
		err := json.Unmarshal([]byte(headers), &m.Headers)
		messages = append(messages, m)
		return err
	})
	return messages
}

// Messages returns the messages that have committed, in their order. The start of a saga has the URL "saga:".
func (r *Recorder) Messages() []Message {
	r.t.Helper()
	return r.readRows("url not like '" + processScheme + "%%'")
}

// Commands returns the starts, signals and cancellations of processes that have committed, in their order.
func (r *Recorder) Commands() (commands []Command) {
	r.t.Helper()
	for _, row := range r.readRows("url like '" + processScheme + "%%'") {
		var body struct {
			XID, Name    string
			Input, Value json.RawMessage
		}
		if err := json.Unmarshal(row.Payload, &body); err != nil {
			r.t.Fatalf("assenttest: a recorded command: %v", err)
		}
		if body.Input != nil {
			body.Value = body.Input
		}
		commands = append(commands, Command{strings.TrimPrefix(row.URL, processScheme), body.XID, body.Name, body.Value})
	}
	return commands
}
