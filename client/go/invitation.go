package assent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
)

const maxQueryHeaderBytes = 4 << 10

var safeMethods = []string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}

var errNoKey = errors.New("assent: set ASSENT_PROPAGATION_KEY, which signs the requests to other services")

// Invitation is a request to another service within a transaction. Only the authors of transports need it.
// Send the request with its Header and its Context, and give the response to End.
type Invitation struct {
	// Header has what the request must carry. It must not follow a redirect to another origin.
	Header http.Header
	// Context is that of the request. It ends at the transaction's deadline, and lets no further transport join.
	Context context.Context

	t      *transaction
	id     string
	isSafe bool // its method changes nothing
	cancel context.CancelFunc
	once   sync.Once
}

// ListRequestHeaders returns the names that the Header of an Invitation may have. A transport removes older values.
func ListRequestHeaders() []string {
	return []string{transactionHeader, deciderHeader, beginHeader, queryHeader, claimsHeader}
}

// chooseRequestID derives the id within a joined request, so that a copy of that request repeats it.
func (t *transaction) chooseRequestID(number int) string {
	if t.requestID == "" {
		return drawID("xa-", 12)
	}
	digest := sha256.Sum256(fmt.Appendf(nil, "%s\n%d", t.requestID, number))
	return t.requestID[:len(t.requestID)-16] + hex.EncodeToString(digest[:8])
}

// Invite prepares a request that joins the transaction of ctx, and returns nil if there is none. The target is the
// path and query; an RPC has the method POST and its full name. The transaction cannot commit before End is called.
func (c *Client) Invite(ctx context.Context, method, target string) (_ *Invitation, err error) {
	t := findTransaction(ctx)
	if t == nil {
		return nil, nil
	} else if len(c.config.Keys) == 0 {
		return nil, suggestFixture(errNoKey)
	}
	i := &Invitation{t: t, isSafe: slices.Contains(safeMethods, method)}
	known := t.update(func(p *progress) {
		if err = p.beginWork(); err == nil {
			p.requests++
			i.id = t.chooseRequestID(p.requests)
			p.unclaimed = append(p.unclaimed, i.id)
		}
	})
	if err != nil {
		return nil, err
	}
	i.Context, i.cancel = t.limit(Outside(ctx))
	key := c.config.Keys[0]
	text := fmt.Sprintf("xid=%s,parent=%s,incarnation=%s,timeoutMs=%d", i.id,
		strings.ReplaceAll(url.QueryEscape(t.xid), "+", "%20"), known.incarnation, known.countRemainingMs())
	i.Header = http.Header{transactionHeader: {text + ",v1=" + signRequest(key, text, method, target)}}
	if t.isDecidedByCaller {
		i.Header.Set(deciderHeader, "caller")
	}
	if known.incarnation == "" && t.labels != (labels{}) {
		i.Header.Set(beginHeader, encodeForm("owner", t.labels.Owner, "businessType", t.labels.BusinessType, "businessKey", t.labels.BusinessKey))
	}
	if t.claims != "" && !known.hasClaimed {
		i.Header.Set(claimsHeader, t.claims)
	}
	if query := t.formatQuery(key); query != "" && len(query) <= maxQueryHeaderBytes {
		i.Header.Set(queryHeader, query)
	}
	return i, nil
}

// encodeForm takes names and values in turn, and omits the empty ones.
func encodeForm(pairs ...string) string {
	var members []string
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			members = append(members, pair[0]+"="+url.QueryEscape(pair[1]))
		}
	}
	return strings.Join(members, "&")
}

func (t *transaction) formatQuery(key string) string {
	if t.announcement == nil || t.requestID != "" {
		return t.queryHeader
	}
	form := encodeForm("branch", t.announcement.Branch, "url", t.announcement.URL, "payload", string(t.announcement.Payload))
	return form + ",v1=" + signQuery(key, t.xid, form)
}

// End takes the response's final status and its headers or trailers, which are nil if no response has arrived. With
// gRPC, OK counts as 200, NOT_FOUND as 404, and any other status as 500. Only the first call has an effect.
func (i *Invitation) End(status int, header http.Header) {
	i.settle(status, header, nil)
	i.cancel()
}

// settle is End for a response whose body is still needed. The cause says why there is no response.
func (i *Invitation) settle(status int, header http.Header, cause error) {
	i.once.Do(func() {
		failure := i.t.readResponse(i.id, i.isSafe, status, header)
		if cause != nil {
			failure = cause
		}
		i.t.update(func(p *progress) { p.endWork(failure) })
	})
}

// report is what a response says about the transaction.
type report struct {
	vote, begun, announced, failedStep string
	hasRunStep, hasConfirms            bool
}

func isSuccess(status int) bool {
	return status/100 == 2 || status == http.StatusSeeOther || status == http.StatusNotModified
}

// parseReport returns false if the response contradicts itself.
func (t *transaction) parseReport(id string, status int, header http.Header) (r report, isConsistent bool) {
	isConsistent = true
	read := func(name string) (value string) {
		for _, line := range header[name] {
			for item := range strings.SplitSeq(line, ",") { // a proxy may have joined several lines
				item = strings.TrimSpace(item)
				isConsistent = isConsistent && (value == "" || value == item)
				value = item
			}
		}
		return value
	}
	r = report{read(voteHeader), read(begunHeader), read(announcedHeader), read(failedStepHeader), read(ranStepHeader) != "", read(confirmsHeader) != ""}
	voter, vote, _ := strings.Cut(r.vote, "=")
	mayCommit := isSuccess(status) || status == http.StatusFound // Django votes with a 302 after a valid form
	contradicts := (r.vote != "" && voter != id) || (r.announced != "" && !t.isConfirmedBy(r.announced)) ||
		(vote == "commit" && (!mayCommit || r.failedStep != "")) || ((r.hasRunStep || r.failedStep != "") && r.begun == "false")
	r.vote = vote
	return r, isConsistent && !contradicts
}

// readResponse returns an error if the response prevents the commit.
func (t *transaction) readResponse(id string, isSafe bool, status int, header http.Header) error {
	r, isConsistent := t.parseReport(id, status, header)
	isHeuristic := isConsistent && (r.vote == "heuristic" || (r.vote == "" && r.begun == "" && status/100 == 2 && header != nil))
	hasVote := isConsistent && r.vote == "commit"
	hasLeftNothing := isConsistent && r.begun == "false" && !isHeuristic
	if !hasLeftNothing && (r.hasRunStep || !hasVote) {
		t.monitor.countStep()
	}
	t.update(func(p *progress) {
		p.mayHaveBegun, p.isHeuristic = p.mayHaveBegun || !hasLeftNothing, p.isHeuristic || isHeuristic
		p.needsClaims = p.needsClaims || (hasLeftNothing && !isSafe)
		if p.needsClaims && t.isSafeRequest { // so this service makes the claims, which begin the transaction
			p.mayHaveBegun = true
		}
		if !hasLeftNothing {
			p.needsDecision, p.needsDelegation = true, p.needsDelegation || !t.isConfirmedBy(r.announced)
		}
		if form, _ := url.ParseQuery(r.failedStep); form.Has("branch") {
			p.noteFailedStep(failedStep{form.Get("branch"), shortenMessage(form.Get("message")), form.Get("refused") == "true"})
		}
		if hasVote && (isSafe || !hasLeftNothing) {
			p.noteClaim(id)
		}
		if hasVote && !hasLeftNothing {
			p.noteBegin(strings.TrimPrefix(r.begun, "true"))
			p.hasClaimed = p.hasClaimed || id == t.requestID // a gateway has forwarded this request
			p.hasRunStep, p.hasConfirms = p.hasRunStep || r.hasRunStep, p.hasConfirms || r.hasConfirms
		}
	})
	switch {
	case hasVote || hasLeftNothing:
		return nil
	case !isConsistent:
		return fmt.Errorf("assent: the response to the request %s contradicts itself", id)
	}
	return fmt.Errorf("assent: the request %s has got the status %d without a vote. %s", id, status, header.Get(refusalHeader))
}
