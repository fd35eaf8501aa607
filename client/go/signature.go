package assent

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const maxSignatureAge = 5 * time.Minute

var (
	signaturePattern = regexp.MustCompile(`^t=([0-9]{1,18}),(?:.*,)?v3=([0-9a-f]{64})`)
	signedHeaders    = []string{"Xid", "Namespace", "Encoding", "Branch", "Op", "Token", "Incarnation"}
	escapePattern    = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
)

func drawHex(size int) string {
	random := make([]byte, size)
	if _, err := rand.Read(random); err != nil {
		panic(err)
	}
	return hex.EncodeToString(random)
}

// drawID returns the prefix, the time and random digits.
func drawID(prefix string, randomBytes int) string {
	return fmt.Sprintf("%s%08x%s", prefix, uint32(time.Now().Unix()), drawHex(randomBytes))
}

func signLines(key string, lines ...string) string {
	hash := hmac.New(sha256.New, []byte(key))
	hash.Write([]byte(strings.Join(lines, "\n")))
	return hex.EncodeToString(hash.Sum(nil))
}

func deriveKey(key, step, branch string) string { return signLines(key, "assent-step", step, branch) }

func deriveSenderKey(key, xid string) string { return signLines(key, "assent-sender", xid) }

func signQuery(key, xid, form string) string { return signLines(key, "assent-query", xid, form) }

func signCall(key, sentMs, method, target string, header http.Header, body []byte) string {
	lines := []string{sentMs, method, target}
	for _, name := range signedHeaders {
		lines = append(lines, header.Get("Assent-"+name))
	}
	return signLines(key, append(lines, string(body))...)
}

var errUnsigned = errors.New("the signature is missing, or does not match: check ASSENT_PROPAGATION_KEY")

// verifyCall fails unless the header of that name has a recent signature of the cluster's call with one of the keys.
// The error is errUnsigned unless only the time is wrong. A test may have moved its clock.
func (c *Client) verifyCall(name string, keys []string, r *http.Request, target string, body []byte) error {
	parts := signaturePattern.FindStringSubmatch(r.Header.Get(name))
	if parts == nil || !slices.ContainsFunc(keys, func(key string) bool {
		return key != "" && isSameHash(signCall(key, parts[1], r.Method, target, r.Header, body), parts[2])
	}) {
		return errUnsigned
	}
	sentMs, _ := strconv.ParseInt(parts[1], 10, 64)
	if age := time.Since(time.UnixMilli(sentMs)); age.Abs() > maxSignatureAge && c.test == nil {
		return fmt.Errorf("the signature is %.0f s old: check the clocks", age.Seconds())
	}
	return nil
}

// signRequest decodes the target, because clients, proxies and servers encode it differently. url.PathUnescape
// would refuse a % that begins no escape.
func signRequest(key, invitation, method, target string) string {
	decoded := escapePattern.ReplaceAllStringFunc(strings.TrimSuffix(target, "?"), func(escape string) string {
		value, _ := hex.DecodeString(escape[1:])
		return string(value)
	})
	return signLines(key, "assent-join", invitation, method, decoded)
}

func isSameHash(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }
