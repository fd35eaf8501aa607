package assent

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"
)

const (
	probeName       = "assent-probe"
	firstDelay      = 3 * time.Second
	firstProbePause = 100 * time.Millisecond
	maxProbePause   = time.Minute
	prunePause      = time.Hour
	prunePageRows   = 500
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
	return signLines(s.config.Application, first, s.config.URL)[:16]
}

// probeEachCluster goes on after a move of the namespace, because the callers then delegate, which hastens the probe.
func (s *Service[Tx]) probeEachCluster(ctx context.Context) {
	for {
		if !s.site.Load().reachesService.Load() {
			s.probeURL(ctx)
		}
		select {
		case <-s.probeNow:
		case <-ctx.Done():
			return
		}
	}
}

// probeURL finds out whether the cluster reaches this service, so that callers may announce their queries. It also
// reports a wrong URL long before a callback needs it.
func (s *Service[Tx]) probeURL(ctx context.Context) {
	reportTime, isReported := time.Now().Add(maxProbePause), false
	for pause := firstProbePause; s.config.URL != ""; pause = min(2*pause, maxProbePause) {
		here := s.site.Load()
		var probe struct{ Service, Error string }
		err := s.Do(ctx, http.MethodPost, "/service/probe", fields{"url": s.config.URL}, &probe)
		if err == nil && probe.Service == s.nameService() {
			here.reachesService.Store(true)
			return
		}
		if err == nil && !isReported && time.Now().After(reportTime) {
			isReported = true
			s.config.getLogger().Error("assent: the cluster cannot reach this service, so no step can be undone",
				"url", s.config.URL, "error", cmp.Or(probe.Error, "another service responds there"))
		}
		if !sleep(ctx, firstProbePause) {
			return
		}
		select {
		case <-s.probeNow:
		case <-time.After(pause - firstProbePause):
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service[Tx]) hastenProbe() {
	select {
	case s.probeNow <- struct{}{}:
	default:
	}
}

// recordCluster makes sure that the table has this cluster's row, whose token stops other clusters from pruning
// the rows that it needs.
func (s *Service[Tx]) recordCluster(ctx context.Context) (rowKey, error) {
	here := s.site.Load()
	return here.clusterRow.get(ctx, func(ctx context.Context) (rowKey, error) {
		identity, err := s.findIdentity(ctx, here)
		if err != nil {
			return rowKey{}, err
		}
		key := rowKey{ownXID, "cluster " + identity}
		return key, s.runLocal(ctx, localPlan{key: key}, func(context.Context, *local[Tx]) error { return nil })
	})
}

func (s *Service[Tx]) pruneRegularly(ctx context.Context) {
	for pause := firstDelay; sleep(ctx, pause); pause = prunePause {
		if err := s.prune(ctx); err != nil && ctx.Err() == nil && !hasCode(err, "CONFLICT") {
			s.config.getLogger().Warn("assent: old guard rows were not deleted", "error", err)
		}
	}
}

// planPruning returns the age in seconds from which no cluster needs a row, or 0 if no pruning is due.
func (s *Service[Tx]) planPruning(ctx context.Context) (age int64, err error) {
	if _, hasTable, _ := s.findGuardTable(ctx); !hasTable {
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
	err = s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) error {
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
	seconds := s.db.Dialect().choose("extract(epoch from now() - update_time)", "timestampdiff(second, update_time, now())")
	isExpired := fmt.Sprintf("state > 0 and update_time < now() - interval '%d' second and "+
		"(branch not like 'consumer:%%' or (token > 0 and token < %s))", age, seconds)
	for after := (rowKey{}); err == nil && age > 0; {
		var keys []rowKey
		err = s.runLocal(ctx, localPlan{}, func(ctx context.Context, l *local[Tx]) error {
			read := func(scan func(...any) error) error {
				keys = append(keys, rowKey{})
				return scan(&keys[len(keys)-1].xid, &keys[len(keys)-1].branch)
			}
			page := fmt.Sprintf("select xid, branch from assent_branch where xid >= ? and %s order by xid, branch limit %d",
				isExpired, prunePageRows)
			if _, err := l.executor.Run(ctx, Statement{l.adapt(page), []any{after.xid}, read}); err != nil {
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
