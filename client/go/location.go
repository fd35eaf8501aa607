package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// location tells a callback whether it has reached the database of its step. A copy has the same identity.
type location struct {
	Database string `json:"database"`
	Identity int64  `json:"identity,string"`
}

// guardTable is what a service knows about its table of guard rows.
type guardTable struct {
	location
	queryPayload    json.RawMessage // the location
	name            string          // the value of tablePostgreSQL or tableMySQL
	hasResultColumn bool
}

func (l *local[Tx]) readGuardTable(ctx context.Context) (table guardTable, found bool, err error) {
	names := l.dialect.choose("current_database(), "+tablePostgreSQL, "database(), "+tableMySQL)
	found, err = l.readRow(ctx, []any{&table.Database, &table.name, &table.Identity},
		"select "+names+", token from assent_branch"+whereKey, ownXID, "database")
	return table, found, err
}

func (l *local[Tx]) checkLocation(ctx context.Context, theirs location) error {
	here, found, err := l.readGuardTable(ctx)
	if err == nil && (!found || here.location != theirs) {
		return fmt.Errorf("assent: the work ran in the database %v, but this service uses %v: check its URL", theirs, here.location)
	}
	return err
}

// findGuardTable creates nothing.
func (s *Service[Tx]) findGuardTable(ctx context.Context) (table guardTable, found bool, err error) {
	err = s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) (err error) {
		table, found, err = l.readGuardTable(ctx)
		return err
	})
	return table, found, err
}

func (s *Service[Tx]) runStatement(ctx context.Context, statement string, args ...any) error {
	return s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) error {
		_, err := l.exec(ctx, statement, args...)
		return err
	})
}

func (s *Service[Tx]) createGuardTable(ctx context.Context) (table guardTable, err error) {
	// Another process may create the table at the same time, so only the next statements tell whether it is there.
	creation := s.runStatement(ctx, s.db.Dialect().choose(createPostgreSQL, createMySQL))
	identity, _ := strconv.ParseInt(drawHex(7), 16, 64)
	plan := localPlan{key: rowKey{ownXID, "database"}, initial: row{stateNone, identity + 1}}
	err = s.runLocal(ctx, plan, func(ctx context.Context, l *local[Tx]) (err error) {
		table, _, err = l.readGuardTable(ctx)
		return err
	})
	if err != nil && creation != nil {
		err = fmt.Errorf("%w, and its creation has failed: %v", err, creation)
	}
	if err != nil {
		return table, fmt.Errorf("assent: the table of guard rows cannot be used: %w; if it has another owner, "+
			"run: grant select, insert, update, delete on assent_branch to ACCOUNT", err)
	}
	return table, nil
}

// locate creates the table and the database's identity if they are missing. Call it before runLocal.
func (s *Service[Tx]) locate(ctx context.Context) (guardTable, error) {
	return s.guardTable.get(ctx, func(ctx context.Context) (guardTable, error) {
		table, found, err := s.findGuardTable(ctx)
		if err != nil || !found {
			if table, err = s.createGuardTable(ctx); err != nil {
				return table, err
			}
		}
		count := "select count(*) from " + s.db.Dialect().choose(
			"pg_attribute where attrelid = cast('assent_branch' as regclass) and attname = 'result'",
			"information_schema.columns where table_schema = database() and table_name = 'assent_branch' and column_name = 'result'")
		err = s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) error {
			var columns int
			_, err := l.readRow(ctx, []any{&columns}, count)
			table.hasResultColumn = columns > 0
			return err
		})
		table.queryPayload, _ = json.Marshal(table.location)
		return table, err
	})
}

// checkResultColumn lets the next attempt notice a column that has been added.
func (s *Service[Tx]) checkResultColumn(table guardTable) error {
	if table.hasResultColumn {
		return nil
	}
	s.guardTable.forget()
	return errors.New("assent: the result needs a column, so run: alter table assent_branch add column result text")
}

// locateEarly spares a caller a second connection while it holds its own. Only a caller that turns out to need the
// table fails without it, so the others do not try again each time.
func (s *Service[Tx]) locateEarly(ctx context.Context) {
	const pause = time.Minute
	if s.guardTable.value.Load() != nil || !s.canDecide() || time.Now().UnixMilli() < s.nextLocateMs.Load() {
		return
	}
	if _, err := s.locate(ctx); err != nil && ctx.Err() == nil {
		s.nextLocateMs.Store(time.Now().Add(pause).UnixMilli())
	}
}
