package assent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
)

const minKeyLength = 32

// Config has the settings of a Client and a Service. An empty field takes the environment variable beside it.
type Config struct {
	Endpoints       []string // ASSENT_ENDPOINTS: the nodes, as HOST:PORT or https://HOST:PORT
	Namespace       string   // ASSENT_NAMESPACE
	Token           string   // ASSENT_TOKEN
	ClusterIdentity string   // ASSENT_CLUSTER_IDENTITY
	Application     string   // ASSENT_APPLICATION or OTEL_SERVICE_NAME: the name that operators see
	Keys            []string // ASSENT_PROPAGATION_KEY: the first signs, and all verify
	URL             string   // ASSENT_SERVICE_URL: where the nodes reach any instance of this service

	// TLS is for the connections to the nodes. By default they trust the file ASSENT_CA_FILE, or else the system.
	TLS *tls.Config
	// Resource is the name under which the database is registered. Only the outbox needs it.
	Resource string
	// InjectTrace sets the W3C headers of the context's trace. By default they are those of OpenTelemetry's span if
	// assentotel is imported, or else those of the request or message that is being served.
	InjectTrace func(context.Context, http.Header)
	// Logger gets the failures of callbacks and of work in the background. By default it is slog.Default().
	Logger *slog.Logger
}

// Format prints the settings without the token and the keys.
func (c Config) Format(state fmt.State, _ rune) {
	fmt.Fprintf(state, "{Endpoints:%v Namespace:%s Application:%s URL:%s Resource:%s}", c.Endpoints, c.Namespace, c.Application, c.URL, c.Resource)
}

// LogValue is Format for log/slog.
func (c Config) LogValue() slog.Value { return slog.StringValue(fmt.Sprint(c)) }

func (c Config) getLogger() *slog.Logger {
	if c.Logger != nil {
		return c.Logger
	}
	return slog.Default()
}

func setFromEnvironment(field *string, names ...string) {
	for _, name := range names {
		if *field == "" {
			*field = strings.TrimSpace(os.Getenv(name))
		}
	}
}

func splitList(text string) []string {
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

func (c Config) complete() (Config, error) {
	setFromEnvironment(&c.Namespace, "ASSENT_NAMESPACE")
	setFromEnvironment(&c.Token, "ASSENT_TOKEN")
	setFromEnvironment(&c.ClusterIdentity, "ASSENT_CLUSTER_IDENTITY")
	setFromEnvironment(&c.Application, "ASSENT_APPLICATION", "OTEL_SERVICE_NAME")
	setFromEnvironment(&c.URL, "ASSENT_SERVICE_URL")
	c.URL = strings.TrimRight(c.URL, "/")
	if c.Endpoints == nil {
		c.Endpoints = splitList(os.Getenv("ASSENT_ENDPOINTS"))
	}
	if c.Keys == nil {
		c.Keys = splitList(os.Getenv("ASSENT_PROPAGATION_KEY"))
	}
	if c.InjectTrace == nil {
		c.InjectTrace = injectTrace
	}
	c.Keys = append([]string(nil), c.Keys...) // the caller's slice stays unchanged
	for i, key := range c.Keys {
		c.Keys[i] = strings.TrimSpace(key)
		if len(c.Keys[i]) < minKeyLength {
			return c, fmt.Errorf("assent: each key of ASSENT_PROPAGATION_KEY needs %d characters", minKeyLength)
		}
	}
	if c.URL != "" {
		if _, err := parseBaseURL(c.URL); err != nil {
			return c, fmt.Errorf("%w; check ASSENT_SERVICE_URL", err)
		}
	}
	if path := os.Getenv("ASSENT_CA_FILE"); c.TLS == nil && path != "" {
		certificates, err := os.ReadFile(path)
		if err != nil {
			return c, fmt.Errorf("assent: ASSENT_CA_FILE: %w", err)
		}
		c.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		if !c.TLS.RootCAs.AppendCertsFromPEM(certificates) {
			return c, fmt.Errorf("assent: ASSENT_CA_FILE: %s has no certificate in PEM", path)
		}
	}
	return c, nil
}

func parseBaseURL(text string) (*url.URL, error) {
	base, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || (base.Scheme != "http" && base.Scheme != "https") || base.Host == "" || base.User != nil ||
		strings.ContainsAny(text, "?#") {
		return nil, errors.New("assent: a URL must have the form http://HOST:PORT/PATH or https://HOST:PORT/PATH")
	}
	return base, nil
}

func (c Config) listNodes() ([]string, error) {
	hasCredentials := c.Token != "" || c.TLS != nil
	var nodes []string
	for _, endpoint := range c.Endpoints {
		if !strings.Contains(endpoint, "://") && hasCredentials {
			endpoint = "https://" + endpoint
		} else if !strings.Contains(endpoint, "://") {
			endpoint = "http://" + endpoint
		}
		node, err := parseBaseURL(endpoint)
		if err != nil {
			return nil, fmt.Errorf("%w; check ASSENT_ENDPOINTS", err)
		}
		if hasCredentials && node.Scheme != "https" {
			return nil, errors.New("assent: with a token or TLS settings, every node needs an https:// address")
		}
		nodes = append(nodes, node.String())
	}
	return nodes, nil
}
