package assent

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

const (
	probeName     = "assent-probe"
	firstDelay    = 3 * time.Second
	probeAttempts = 6
	probePause    = 10 * time.Second
	prunePause    = time.Hour
	prunePageRows = 500
)

// nameService returns what all instances of this service respond to a probe.
func (s *Service[Tx]) nameService() string {
	s.stepsMu.RLock()
	defer s.stepsMu.RUnlock()
	first := ""
	for name := range s.steps {
		if first == "" || name < first {
			first = name
		}
	}
	return signLines(s.config.Application, first)[:16]
}

// probeURL reports a wrong URL long before a callback needs it. A new instance may not get requests at once.
func (s *Service[Tx]) probeURL(ctx context.Context) {
	problem, pause := "", firstDelay
	for attempt := 0; s.config.URL != "" && attempt < probeAttempts; attempt++ {
		if !sleep(ctx, pause) {
			return
		}
		var probe struct{ Service, Error string }
		pause = probePause
		if s.Do(ctx, http.MethodPost, "/service/probe", fields{"url": s.config.URL}, &probe) != nil {
			continue
		}
		if problem = probe.Error; probe.Service == s.nameService() {
			return
		} else if problem == "" {
			problem = "another service responds there"
		}
	}
	if problem != "" {
		s.config.Log.Printf("assent: the cluster cannot reach this service at %s, so no step can be undone: %s", s.config.URL, problem)
	}
}

// recordCluster makes sure that the table has this cluster's row, whose token stops other clusters from pruning
// the rows that it needs.
func (s *Service[Tx]) recordCluster(ctx context.Context) (rowKey, error) {
	return s.clusterRow.get(ctx, func(ctx context.Context) (rowKey, error) {
		identity, err := s.identity.get(ctx, s.askIdentity)
		if err != nil {
			return rowKey{}, err
		}
		key := rowKey{ownXID, "cluster " + identity}
		return key, s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) error {
			_, err := l.put(ctx, key, row{})
			return err
		})
	})
}

func (s *Service[Tx]) pruneRegularly(ctx context.Context) {
	for pause := firstDelay; sleep(ctx, pause); pause = prunePause {
		if err := s.prune(ctx); err != nil && ctx.Err() == nil && !hasCode(err, "CONFLICT") {
			s.config.Log.Printf("assent: old guard rows were not deleted: %v", err)
		}
	}
}

// planPruning returns the age in seconds from which no cluster needs a row, or 0 if no pruning is due.
func (s *Service[Tx]) planPruning(ctx context.Context) (age int64, err error) {
	hasTable := false
	_ = s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) (err error) {
		_, hasTable, err = l.readLocation(ctx)
		return err
	})
	if !hasTable {
		return 0, nil
	}
	key, err := s.recordCluster(ctx)
	if err != nil {
		return 0, err
	}
	var needed struct{ OlderThanMs int64 }
	if err := s.Do(ctx, http.MethodGet, "/service/prune-age", nil, &needed); err != nil {
		return 0, err
	}
	now := "unix_timestamp()" // the rows are dated by the database's clock
	if s.db.Dialect() == PostgreSQL {
		now = "cast(extract(epoch from now()) as bigint)"
	}
	err = s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) error {
		take := "update assent_branch set token = " + now + " - ?, update_time = now()" + whereKey +
			" and (token = 0 or update_time < now() - interval '1' day)"
		if changed, err := l.exec(ctx, take, needed.OlderThanMs/1000, key.xid, key.branch); err != nil || changed == 0 {
			return err
		}
		statement := "select " + now + " - min(token) from assent_branch where xid = ? and branch like 'cluster %'"
		_, err := l.readRow(ctx, []any{&age}, statement, ownXID)
		return err
	})
	return age, err
}

// prune reads keys without a lock and deletes by the primary key, because MySQL would lock every row that a
// condition on the age examines.
func (s *Service[Tx]) prune(ctx context.Context) error {
	age, err := s.planPruning(ctx)
	isExpired := fmt.Sprintf("state > 0 and branch not like 'consumer:%%' and update_time < now() - interval '%d' second", age)
	for after := (rowKey{}); err == nil && age > 0; {
		var keys []rowKey
		err = s.runLocal(ctx, func(ctx context.Context, l *local[Tx]) error {
			read := func(scan func(...any) error) error {
				keys = append(keys, rowKey{})
				return scan(&keys[len(keys)-1].xid, &keys[len(keys)-1].branch)
			}
			page := fmt.Sprintf("select xid, branch from assent_branch where xid >= ? and %s order by xid, branch limit %d",
				isExpired, prunePageRows)
			if err := s.db.Query(ctx, l.tx, read, l.adapt(page), after.xid); err != nil {
				return err
			}
			for _, after = range keys {
				if _, err := l.exec(ctx, "delete from assent_branch"+whereKey+" and "+isExpired, after.xid, after.branch); err != nil {
					return err
				}
			}
			return nil
		})
		if len(keys) < prunePageRows {
			break
		}
	}
	return err
}
