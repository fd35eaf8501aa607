package main

// The guard on MariaDB and MySQL, as spec/guard-sql.md specifies it.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	createSQL = `create table if not exists assent_branch (
		xid varchar(128) not null, branch varchar(128) not null, state smallint not null,
		token bigint not null, calls int not null default 1,
		create_time datetime(6) not null default now(6),
		update_time datetime(6) not null default now(6), result mediumtext,
		primary key (xid, branch)) engine=InnoDB default charset=utf8mb4 collate=utf8mb4_nopad_bin`
	putSQL = `insert into assent_branch (xid, branch, state, token) values (?, ?, ?, ?)
		on duplicate key update calls = calls + 1`
	readSQL = `select state, token, calls from assent_branch where xid = ? and branch = ? for update`
	setSQL  = `update assent_branch set state = ?, token = ?, update_time = now(6) where xid = ? and branch = ?`
)

// States of a guard row. The first three also name the operations that lead to them.
const (
	tried = iota + 1
	confirmed
	cancelled
	tombstone
	retriable = 7 // a refused try
)

const run = 0 // a verdict; the others are HTTP statuses

// The columns are try, confirm and cancel.
var (
	firstStates = [3]int{-tried, 6, tombstone}
	newVerdicts = [3]int{run, 409, 200}
	verdicts    = map[int][3]int{
		tried:     {200, run, run},
		confirmed: {200, 200, 409},
		cancelled: {409, 409, 200},
		tombstone: {409, 409, 200},
		retriable: {409, 409, 200},
	}
)

func createGuardTable(db *sql.DB) error {
	var onMariaDB bool
	if err := db.QueryRow("select version() like '%MariaDB%'").Scan(&onMariaDB); err != nil {
		return err
	}
	statement := createSQL
	if !onMariaDB {
		statement = strings.Replace(statement, "utf8mb4_nopad_bin", "utf8mb4_0900_bin", 1)
	}
	_, err := db.Exec(statement)
	return err
}

type call struct {
	key, branch     string
	token           int64
	actionSucceeded bool
	onlyWaited      bool // the step of this compensation has no action, so it is guarded like one
}

func parseCall(header http.Header) (c call, err error) {
	ids := []string{header.Get("Assent-Namespace"), header.Get("Assent-Xid"), header.Get("Assent-Branch")}
	for i := 0; i < len(ids) && header.Get("Assent-Encoding") == "percent"; i++ {
		if ids[i], err = url.PathUnescape(ids[i]); err != nil {
			return c, err
		}
	}
	xid, scope := ids[1], header.Get("Assent-Incarnation")
	if xid == "" || ids[2] == "" {
		return c, errors.New("the headers Assent-Xid and Assent-Branch are required")
	}
	if scope == "" {
		hash := fnv.New64a()
		hash.Write([]byte(ids[0] + "\x1f" + xid))
		scope = fmt.Sprintf("@%016x", hash.Sum64())
	}
	for len(xid) > 110 {
		_, size := utf8.DecodeLastRuneInString(xid)
		xid = xid[:len(xid)-size]
	}
	token, err := strconv.ParseInt("0"+header.Get("Assent-Token"), 10, 64)
	return call{xid + "\x1f" + scope, ids[2], token, header.Get("Assent-Action") == "SUCCESS",
		header.Get("Assent-Acknowledged") == "true"}, err
}

// runGuarded runs work at most once for the branch and operation. It returns the HTTP status, which
// is valid only without an error. The work returns false to refuse.
func runGuarded(ctx context.Context, db *sql.DB, c call, target int, work func(*sql.Tx) (bool, error)) (int, error) {
	if c.onlyWaited {
		target = tried
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()
	if _, err = tx.Exec(putSQL, c.key, c.branch, firstStates[target-1], c.token); err != nil {
		return 0, err
	}
	var state, calls int
	var token int64
	if err = tx.QueryRow(readSQL, c.key, c.branch).Scan(&state, &token, &calls); err != nil {
		return 0, err
	}
	row, known := verdicts[state]
	if calls == 1 && c.actionSucceeded && !c.onlyWaited {
		return 410, nil
	} else if calls == 1 {
		row = newVerdicts
	} else if !known {
		return 0, fmt.Errorf("the guard row has the state %d", state)
	} else if state == retriable && c.token > token {
		row[0] = run
	}
	if row[target-1] == 409 || (c.token != 0 && c.token < token) {
		return 409, nil
	} else if c.token > token {
		token = c.token
	}
	if row[target-1] == 200 {
		if state == retriable {
			if _, err = tx.Exec(setSQL, tombstone, token, c.key, c.branch); err != nil {
				return 0, err
			}
		}
		return 200, tx.Commit()
	}

	if _, err = tx.Exec(setSQL, -target, token, c.key, c.branch); err != nil {
		return 0, err
	}
	if _, err = tx.Exec("savepoint assent_guard"); err != nil {
		return 0, err
	}
	done, err := work(tx)
	if err != nil {
		return 0, err
	}
	status, state, ending := 200, target, "release savepoint assent_guard"
	if !done {
		status, state, ending = 409, retriable, "rollback to savepoint assent_guard"
		if c.token == 0 {
			state = tombstone
		}
	}
	if _, err = tx.Exec(ending); err != nil || (!done && (target != tried || c.onlyWaited)) {
		return status, err
	}
	if _, err = tx.Exec(setSQL, state, token, c.key, c.branch); err != nil {
		return 0, err
	}
	return status, tx.Commit()
}
