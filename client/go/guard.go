package assent

import (
	"context"
	"errors"
	"fmt"
)

// The states of a guard row. While the work that leads to a state runs, the row has its negative.
const (
	stateNone = iota // of a row that put has inserted; also stored in the rows that describe the database
	stateDone
	stateConfirmed
	stateCompensated
	stateBarred
	stateRefused = 7
)

const (
	createPostgreSQL = `create table if not exists assent_branch (
		xid varchar(128), branch varchar(128), state smallint not null, token bigint not null,
		calls integer not null default 1, create_time timestamp with time zone not null default now(),
		update_time timestamp with time zone not null default now(), result text, primary key (xid, branch))`
	createMySQL = `create table if not exists assent_branch (
		xid varchar(128) not null, branch varchar(128) not null, state smallint not null, token bigint not null,
		calls int not null default 1, create_time datetime(6) not null default now(6),
		update_time datetime(6) not null default now(6), result mediumtext, primary key (xid, branch))
		engine=InnoDB default charset=utf8mb4 /*M! collate=utf8mb4_nopad_bin */ /*!80000 collate=utf8mb4_0900_bin */`
	// The commit must be durable, because the cluster does not repeat a call that has succeeded.
	putPostgreSQL = `insert into assent_branch as b (xid, branch, state, token) values ($1, $2, $3, $4)
		on conflict (xid, branch) do update set calls = b.calls + 1 returning state, token, calls, ` + makeDurable
	makeDurable = `case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'on', true) else '' end`
	putMySQL    = `insert into assent_branch (xid, branch, state, token) values (?, ?, ?, ?)
		on duplicate key update calls = calls + 1`
	whereKey = " where xid = ? and branch = ?"
	// These raise an error unless they change the row, so that they may travel with COMMIT.
	finishPostgreSQL = `with changed as (update assent_branch set state = $1, update_time = now()
		where xid = $2 and branch = $3 and state = $4 returning 1) select 1 / count(*) from changed`
	finishWithResultPostgreSQL = `with changed as (update assent_branch set state = $1, update_time = now(), result = $5
		where xid = $2 and branch = $3 and state = $4 returning 1) select 1 / count(*) from changed`
	divisionByZero = "22012"
	nullViolation  = "23502"
	// These tell tables apart without reading a row, which would make serializable transactions conflict.
	tablePostgreSQL = `current_database() || '/' || cast(cast('assent_branch' as regclass) as oid)`
	tableMySQL      = `database()`
	// A caller's row gets no state, and so is refused, in another table than the one that its query names.
	decidePostgreSQL = `insert into assent_branch (xid, branch, state, token)
		values ($1, $2, case when ` + tablePostgreSQL + ` = $3 then 1 end, 0) returning ` + makeDurable
	decideMySQL = `insert into assent_branch (xid, branch, state, token) values (?, ?, case when ` + tableMySQL + ` = ? then 1 end, 0)`
	// The row of a process's call also has its result.
	decideCallPostgreSQL = `insert into assent_branch (xid, branch, state, token, result)
		values ($1, $2, case when ` + tablePostgreSQL + ` = $3 then 1 end, 0, $4) returning ` + makeDurable
	decideCallMySQL = `insert into assent_branch (xid, branch, state, token, result)
		values (?, ?, case when ` + tableMySQL + ` = ? then 1 end, 0, ?)`
	// The xid of the rows that describe the database.
	ownXID = "assent-steps"
)

type rowKey struct{ xid, branch string }

type row struct {
	state int
	token int64
}

// putResult is a row as put has left it.
type putResult struct {
	row
	calls int64
}

func (p *putResult) makeStatement(key rowKey, initial row) Statement {
	read := func(scan func(...any) error) error { return scan(&p.state, &p.token, &p.calls, new(string)) }
	return Statement{putPostgreSQL, []any{key.xid, key.branch, initial.state, initial.token}, read}
}

// interpret returns the row that has existed before.
func (p *putResult) interpret(key rowKey) (row, error) {
	switch {
	case p.calls == 1:
		return row{}, nil
	case p.calls == 0:
		return row{}, errors.New("assent: a trigger or rule diverts the rows of assent_branch")
	case p.state < 0:
		return row{}, fmt.Errorf("assent: the work of %s, branch %s, has committed before its end: "+
			"repair the data, and then the state %d in assent_branch", key.xid, key.branch, p.state)
	}
	return p.row, nil
}

// put inserts a row, or locks and returns the one that exists.
func (l *local[Tx]) put(ctx context.Context, key rowKey, initial row) (_ row, err error) {
	var p putResult
	if l.dialect == PostgreSQL {
		_, err = l.executor.Run(ctx, p.makeStatement(key, initial))
	} else if p.calls, err = l.exec(ctx, putMySQL, key.xid, key.branch, initial.state, initial.token); err == nil && p.calls != 1 {
		const statement = "select state, token, calls from assent_branch" + whereKey + " for update"
		p.calls = 0
		_, err = l.readRow(ctx, []any{&p.state, &p.token, &p.calls}, statement, key.xid, key.branch)
	}
	if err != nil {
		return row{}, err
	}
	return p.interpret(key)
}

func (l *local[Tx]) set(ctx context.Context, key rowKey, to row) error {
	const statement = "update assent_branch set state = ?, token = ?, update_time = now()" + whereKey
	_, err := l.exec(ctx, statement, to.state, to.token, key.xid, key.branch)
	return err
}

// finish gives the transaction's row a state whose negative it has had since before the work, and the result unless
// that is nil. On PostgreSQL that happens with the commit.
func (l *local[Tx]) finish(ctx context.Context, state int, result []byte) error {
	args := []any{state, l.key.xid, l.key.branch, -state}
	if l.dialect == PostgreSQL {
		if l.last = (&Statement{SQL: finishPostgreSQL, Args: args}); result != nil {
			l.last = &Statement{SQL: finishWithResultPostgreSQL, Args: append(args, string(result))}
		}
		return nil
	}
	statement := "state = ?, update_time = now()" + whereKey + " and state = ?"
	if result != nil {
		statement, args = "result = ?, "+statement, append([]any{string(result)}, args...)
	}
	changed, err := l.exec(ctx, "update assent_branch set "+statement, args...)
	if err == nil && changed != 1 {
		return fmt.Errorf("assent: the database has rolled back the work of %s before its end, as after a deadlock", l.key.xid)
	}
	return err
}

// readResult returns nil if the transaction's row has none.
func (l *local[Tx]) readResult(ctx context.Context) ([]byte, error) {
	var text *string
	statement := "select result from assent_branch" + whereKey + " for update" // which takes no snapshot on MySQL
	if _, err := l.readRow(ctx, []any{&text}, statement, l.key.xid, l.key.branch); err != nil || text == nil {
		return nil, err
	}
	return []byte(*text), nil
}
