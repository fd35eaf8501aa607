package assent

import (
	"fmt"
	"sync"
	"testing"

	"assent/internal/hook"
)

func init() {
	hook.StartSharedGoroutines = func() { openBorrower() }
	hook.Open = func(service any) hook.Service { return service.(interface{ openForTest() hook.Service }).openForTest() }
}

func (s *Service[Tx]) openForTest() hook.Service {
	return hook.Service{Database: s.db, Resource: s.config.Resource, Redirect: s.redirect}
}

// redirect also works for a service that the application has created long before the test.
func (s *Service[Tx]) redirect(target hook.Target) (restore func()) {
	config, earlier := s.config, s.test
	changed := Config{Endpoints: target.Endpoints, Keys: []string{target.Key}, URL: target.URL, Resource: target.Resource,
		Application: config.Application, InjectTrace: config.InjectTrace, Logger: config.Logger}
	s.reconfigure(changed, &target)
	return func() { s.reconfigure(config, earlier) }
}

func (s *Service[Tx]) reconfigure(config Config, target *hook.Target) {
	s.stop()
	s.activity.wait()
	s.flush()
	s.endLife()
	s.background.wait()
	s.http.CloseIdleConnections()
	s.beginLife()
	s.config, s.test = config, target
	nodes, _ := config.listNodes() // NewClient or the fixture has accepted them
	s.site.Store(newSite(nodes, config.ClusterIdentity))
	s.guardTable.forget() // the test may have a new schema
	s.nextLocateMs.Store(0)
	s.table.forget()
	s.getRunSlots = sync.OnceValue(s.makeRunSlots) // a channel must stay within its bubble of testing/synctest
	s.site.Load().reachesService.Store(target != nil && len(nodes) > 0)
	if s.isRecording() {
		s.table.value.Store(&outboxTable{target.RecordingTable, "recorded-"})
	}
}

func (c *Client) isRecording() bool { return c.test != nil && c.test.RecordingTable != "" }

// suggestFixture adds the remedy to the error of a test that lacks a node.
func suggestFixture(err error) error {
	if !testing.Testing() {
		return err
	}
	return fmt.Errorf("%w; a test gets a node from assenttest.Start, and can do without one with assenttest.Record and CheckSteps", err)
}
