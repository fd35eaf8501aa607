package assent

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	transactionHeader = "Assent-Transaction"
	deciderHeader     = "Assent-Decided-By"
	beginHeader       = "Assent-Begin"
	queryHeader       = "Assent-Query"
	claimsHeader      = "Assent-Claims"

	voteHeader       = "Assent-Vote"
	begunHeader      = "Assent-Begun"
	ranStepHeader    = "Assent-Ran-Step"
	announcedHeader  = "Assent-Announced"
	confirmsHeader   = "Assent-Confirms"
	failedStepHeader = "Assent-Failed-Step"
	refusalHeader    = "Assent-Refusal"
)

var (
	responseHeaders = []string{voteHeader, begunHeader, ranStepHeader, announcedHeader, confirmsHeader, failedStepHeader, refusalHeader}

	invitationPattern = regexp.MustCompile(`^(xid=(xa-[0-9a-f]{32}),parent=([A-Za-z0-9._~%-]+),` +
		`incarnation=([0-9a-v]{16}|),timeoutMs=([1-9][0-9]{0,8})),v1=([0-9a-f]{64})$`)
	claimsPattern = regexp.MustCompile(`^xa-[0-9a-f]{32}\.[0-9a-f]{16}(,xa-[0-9a-f]{32}\.[0-9a-f]{16}){0,30}$`)
)

// Refusal is a response that the library gives in place of the handler's.
type Refusal struct {
	Status  int // of HTTP
	Message string
}

// JoinedRequest is a request that takes part in its caller's transaction. Only the authors of transports need it.
// Run the handler with its Context, and send the headers that Vote returns.
type JoinedRequest struct {
	// Context is the one for the handler.
	Context context.Context

	t          *transaction
	invitation string
	// Service.Handler leaves the vote of an RPC to an interceptor, if there is one.
	acceptsInterceptor, hasInterceptor bool
}

// Join verifies the headers of an incoming request, whose method and target are those given to Invite. Both results
// are nil if the request has no transaction, or if an outer layer has joined it and will vote.
func (c *Client) Join(ctx context.Context, header http.Header, method, target string) (*JoinedRequest, *Refusal) {
	if outer := findJoined(ctx, header); outer != nil && outer.acceptsInterceptor && !outer.hasInterceptor {
		outer.hasInterceptor = true
		return &JoinedRequest{Context: ctx, t: outer.t}, nil
	}
	if header.Get("Traceparent") != "" {
		ctx = context.WithValue(ctx, traceKey{}, header)
	}
	return c.join(ctx, header, []requestLine{{method, target}})
}

type requestLine struct{ method, target string }

func findJoined(ctx context.Context, header http.Header) *JoinedRequest {
	if outer, ok := ctx.Value(joinKey{}).(*JoinedRequest); ok && outer.invitation == header.Get(transactionHeader) {
		return outer
	}
	return nil
}

// join accepts a signature for any of the lines.
func (c *Client) join(ctx context.Context, header http.Header, lines []requestLine) (*JoinedRequest, *Refusal) {
	invitation := header.Get(transactionHeader)
	if invitation == "" || findJoined(ctx, header) != nil {
		return nil, nil
	}
	const maxParentBytes = 384
	parts := invitationPattern.FindStringSubmatch(invitation)
	if parts == nil || len(parts[3]) > maxParentBytes {
		return nil, &Refusal{http.StatusBadRequest, "the header Assent-Transaction is malformed"}
	}
	signed := slices.IndexFunc(lines, func(line requestLine) bool {
		return c.findKey(parts[6], func(key string) string { return signRequest(key, parts[1], line.method, line.target) }) != ""
	})
	if signed < 0 {
		return nil, &Refusal{http.StatusForbidden, "the signature of Assent-Transaction does not match: " +
			"check ASSENT_PROPAGATION_KEY, and that no proxy rewrites the path"}
	}
	xid, err := url.PathUnescape(parts[3])
	if err != nil {
		return nil, &Refusal{http.StatusBadRequest, "the parent in Assent-Transaction is not percent-encoded"}
	}
	if theirs := header.Get(clusterHeader); theirs != "" {
		if refusal := c.checkCluster(ctx, theirs, xid); refusal != nil {
			return nil, refusal
		}
	}
	form, _ := url.ParseQuery(header.Get(beginHeader))
	t := &transaction{cluster: c, xid: xid, requestID: parts[2], isDecidedByCaller: header.Get(deciderHeader) == "caller",
		labels: labels{form.Get("owner"), form.Get("businessType"), form.Get("businessKey")}, queryHeader: header.Get(queryHeader)}
	if refusal := c.readAnnouncement(t); refusal != nil {
		return nil, refusal
	}
	t.isSafeRequest = slices.Contains(safeMethods, lines[signed].method)
	t.claims = t.requestID + "." + drawHex(8)
	if earlier := strings.Join(header.Values(claimsHeader), ","); claimsPattern.MatchString(earlier) {
		t.claims = earlier + "," + t.claims
	} else if earlier != "" {
		return nil, &Refusal{http.StatusBadRequest, "the header Assent-Claims is malformed"}
	}
	remainingMs, _ := strconv.Atoi(parts[5])
	t.incarnation, t.deadline = parts[4], time.Now().Add(time.Duration(remainingMs)*time.Millisecond)
	j := &JoinedRequest{t: t, invitation: invitation}
	j.Context = context.WithValue(context.WithValue(ctx, transactionKey{}, t), joinKey{}, j)
	return j, nil
}

// checkCluster refuses a caller of another cluster.
func (c *Client) checkCluster(ctx context.Context, theirs, xid string) *Refusal {
	if ours, err := c.findIdentity(ctx, c.site.Load()); err != nil || ours == theirs {
		return nil
	}
	_, _ = c.Status(ctx, xid, 0) // the namespace may have moved, and any request follows it
	if ours, _ := c.findIdentity(ctx, c.site.Load()); ours != theirs {
		return &Refusal{http.StatusConflict, "the caller uses another cluster than this service's " + ours}
	}
	return nil
}

// findKey returns the propagation key with which sign gives that hash, or "".
func (c *Client) findKey(hash string, sign func(key string) string) string {
	for _, key := range c.config.Keys {
		if isSameHash(sign(key), hash) {
			return key
		}
	}
	return ""
}

func (c *Client) readAnnouncement(t *transaction) *Refusal {
	if t.queryHeader == "" {
		return nil
	}
	text, hash, hasHash := strings.Cut(t.queryHeader, ",v1=")
	form, err := url.ParseQuery(text)
	branch, queryURL, payload := form.Get("branch"), form.Get("url"), []byte(form.Get("payload"))
	if !hasHash || err != nil || len(t.queryHeader) > maxQueryHeaderBytes || branch == "" || queryURL == "" {
		return &Refusal{http.StatusBadRequest, "the header Assent-Query is malformed"}
	}
	key := c.findKey(hash, func(key string) string { return signQuery(key, t.xid, text) })
	if key == "" {
		return &Refusal{http.StatusForbidden, "the signature of Assent-Query does not match: check ASSENT_PROPAGATION_KEY"}
	}
	if !json.Valid(payload) {
		return &Refusal{http.StatusBadRequest, "the payload in Assent-Query is not JSON"}
	}
	t.announcement = &announcement{branch, queryURL, deriveKey(key, callerName, branch), payload}
	return nil
}

// Close refuses further steps. Defer it, because a handler that panics gets no Vote.
func (j *JoinedRequest) Close() { j.t.close(nil) }

// Vote ends the request's part in the transaction, once the status that the client will get is final. It returns
// the headers or trailers for the response. If the Refusal is not nil, it replaces the handler's response.
func (j *JoinedRequest) Vote(status int) (http.Header, *Refusal) {
	j.Close()
	ended, header, id := j.t.claimRequests(j.Context), http.Header{}, j.t.requestID
	if ended.failure != nil { // a step that has failed before its registration also prevents the caller's commit
		ended.mayHaveBegun = true
	}
	header.Set(begunHeader, strconv.FormatBool(ended.mayHaveBegun))
	if ended.mayHaveBegun && ended.incarnation != "" {
		header.Set(begunHeader, ended.incarnation)
	}
	if j.t.announcement != nil && !ended.needsDelegation {
		header.Set(announcedHeader, j.t.announcement.Branch)
	}
	if step := ended.failedStep; step.branch != "" {
		form := encodeForm("branch", step.branch, "message", step.message)
		if step.hasRefused {
			form += "&refused=true"
		}
		header.Set(failedStepHeader, form)
	}
	switch {
	case ended.isHeuristic:
		header.Set(voteHeader, id+"=heuristic")
	case isSuccess(status) && ended.failure == nil:
		header.Set(voteHeader, id+"=commit")
		if ended.hasRunStep {
			header.Set(ranStepHeader, "true")
		}
		if ended.hasConfirms {
			header.Set(confirmsHeader, "true")
		}
	case status == http.StatusNotFound && !ended.mayHaveBegun:
		header.Set(voteHeader, id+"=empty")
	}
	var refusal *Refusal
	if ended.isRepeated {
		refusal = &Refusal{http.StatusConflict, "this request has been delivered before: repeat the caller's transaction instead"}
	} else if isSuccess(status) && ended.failure != nil {
		refusal = &Refusal{http.StatusInternalServerError, "a step or a further request has failed, or is still running"}
	}
	if refusal != nil {
		header.Set(refusalHeader, refusal.Message)
	}
	return header, refusal
}

// readForwarded reads the headers that a gateway has copied from the response to this same request.
func (j *JoinedRequest) readForwarded(status int, header http.Header) {
	t := j.t
	isOurs := strings.HasPrefix(header.Get(voteHeader), t.requestID+"=") || strings.Contains(header.Get(failedStepHeader), t.requestID)
	if !isOurs && (header.Get(begunHeader) == "" || t.read().requests > 0) {
		return
	}
	failure := t.readResponse(t.requestID, t.isSafeRequest, status, header)
	t.update(func(p *progress) { p.fail(failure) })
}
