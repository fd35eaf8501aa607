package assent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	movedCode = "NAMESPACE_MOVED"
	maxMoves  = 8 // that one request follows
)

var identityPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)

// site is what a client knows about one cluster. It gets another site when its namespace moves.
type site struct {
	nodes      []string
	current    atomic.Uint32 // counts the changes of the node
	identity   cached[string]
	generation atomic.Pointer[string]
	outage     outage

	reachesService atomic.Bool // the probe has succeeded
	clusterRow     cached[rowKey]
}

// newSite takes an empty identity if the nodes are to be asked for it.
func newSite(nodes []string, identity string) *site {
	created := &site{nodes: nodes}
	if identity != "" {
		created.identity.value.Store(&identity)
	}
	return created
}

// move is the response to GET /namespace/move.
type move struct {
	Status, Cluster, Endpoints string
	Follow                     bool
}

// follow takes an attempt that the source has refused with movedCode. Unless the client has an obstacle, which the
// result then names, the request may be repeated at the client's site.
func (c *Client) follow(ctx context.Context, source *site, refused attemptResult, end time.Time) (_ attemptResult, hasFollowed bool) {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	isFinal, obstacle := c.leave(ctx, source, refused.turn)
	if refused.verdict = notRun; isFinal {
		refused.verdict = rejected
	}
	if refusal, ok := errors.AsType[*Error](refused.err); ok && obstacle != nil {
		refused.err = &Error{Code: movedCode, Message: fmt.Sprintf("%s; the client has not followed: %v", refusal.Message, obstacle)}
	}
	return refused, obstacle == nil
}

// leave switches the client to the cluster that the source names.
func (c *Client) leave(ctx context.Context, source *site, turn uint32) (isFinal bool, obstacle error) {
	if c.site.Load() != source { // another request was faster
		return false, nil
	}
	asked := c.attempt(ctx, source, &encodedRequest{method: http.MethodGet, path: "/namespace/move"}, turn, nil, attemptTimeout)
	if asked.err != nil {
		return false, asked.err
	}
	var m move
	if err := json.Unmarshal(asked.data, &m); err != nil {
		return false, err
	}
	if m.Status != "MOVED" && m.Status != "ARRIVING" { // it has come back
		return false, nil
	}
	nodes, err := c.listTrustedNodes(source, m)
	if err != nil {
		return true, err
	}
	if isFinal, err := c.verifyIdentity(ctx, nodes, m.Cluster); err != nil {
		return isFinal, err
	}
	if c.site.CompareAndSwap(source, newSite(nodes, m.Cluster)) {
		c.config.getLogger().Warn("assent: the namespace has moved: the client follows, but its configuration is outdated",
			"namespace", c.config.Namespace, "cluster", m.Cluster, "endpoints", m.Endpoints)
	}
	return false, nil
}

// listTrustedNodes fails unless the client may send its requests and its credentials to the target.
func (c *Client) listTrustedNodes(source *site, m move) ([]string, error) {
	if !m.Follow {
		return nil, errors.New("the move was made without --follow")
	}
	nodes, err := Config{Endpoints: splitList(m.Endpoints)}.listNodes()
	if err != nil || len(nodes) == 0 || !identityPattern.MatchString(m.Cluster) {
		return nil, fmt.Errorf("the endpoints %q of the cluster %q are not valid", m.Endpoints, m.Cluster)
	}
	usesTLS := func(node string) bool { return strings.HasPrefix(node, "https://") }
	for _, node := range nodes {
		if !usesTLS(node) && slices.ContainsFunc(source.nodes, usesTLS) {
			return nil, fmt.Errorf("%s does not use TLS", node)
		}
	}
	if tls := c.config.TLS; tls != nil && tls.InsecureSkipVerify {
		if c.config.Token != "" || len(tls.Certificates) > 0 || tls.GetClientCertificate != nil {
			return nil, errors.New("it has credentials, and does not verify certificates")
		}
	}
	return nodes, nil
}

// verifyIdentity fails unless one of the nodes states that identity.
func (c *Client) verifyIdentity(ctx context.Context, nodes []string, identity string) (isFinal bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	found, foreign := c.readIdentities(ctx, nodes), 0
	for range nodes {
		if theirs := <-found; theirs == identity {
			return false, nil
		} else if theirs != "" {
			foreign++
		}
	}
	if foreign > 0 {
		return foreign == len(nodes), fmt.Errorf("the cluster %s does not respond, and another cluster does", identity)
	}
	return false, fmt.Errorf("no node responds at %s, or its certificate is not trusted", strings.Join(nodes, ", "))
}
