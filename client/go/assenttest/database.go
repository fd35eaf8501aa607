package assenttest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"assent"
	"assent/internal/hook"
)

// The data source of go-sql-driver/mysql: [user[:password]@][network[(address)]]/database[?parameters]
var mySQLPattern = regexp.MustCompile(`(?s)^(?:([^:]*)(?::(.*))?@)?(?:tcp[46]?|unix)?(?:\((.*)\))?/([^/?]+)(?:\?[^/]*)?$`)

// database is that of a service, without the type of its transactions.
type database struct {
	dialect assent.Dialect
	run     func(assent.Statement) error // in a transaction of its own
}

func adaptDatabase[Tx any](opened hook.Service) database {
	db := opened.Database.(assent.Database[Tx])
	return database{db.Dialect(), func(statement assent.Statement) error {
		ctx := context.Background()
		_, session, err := db.Begin(ctx, assent.BeginOptions{First: &statement})
		if err != nil {
			return err
		}
		return session.Commit(ctx, nil)
	}}
}

// resource is the registration of a database.
type resource struct {
	Kind         string `json:"kind"`
	Address      string `json:"address"`
	Database     string `json:"database"`
	User         string `json:"user"`
	PasswordFile string `json:"passwordFile,omitempty"`
	TLS          string `json:"tls"`
	Force        bool   `json:"force"`
	password     string
}

func parseMySQL(dataSource string) (r resource, err error) {
	parts := mySQLPattern.FindStringSubmatch(dataSource)
	if parts == nil {
		return r, errors.New("it must have the form USER:PASSWORD@tcp(HOST:PORT)/DATABASE")
	}
	r = resource{Kind: "mysql", User: parts[1], password: parts[2], Address: cmp.Or(parts[3], "127.0.0.1")}
	if _, _, err := net.SplitHostPort(r.Address); err != nil && !strings.HasPrefix(r.Address, "/") {
		r.Address = net.JoinHostPort(strings.Trim(r.Address, "[]"), "3306")
	}
	r.Database, err = url.PathUnescape(parts[4])
	return r, err
}

func parsePostgreSQL(dataSource string) (resource, error) {
	config, err := pgconn.ParseConfig(dataSource)
	if err != nil {
		return resource{}, err
	}
	address := net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port)))
	if strings.HasPrefix(config.Host, "/") {
		const defaultPort = 5432
		if address = config.Host; config.Port != defaultPort {
			return resource{}, errors.New("the node reaches a Unix socket only with the port 5432, so give a host")
		}
	}
	return resource{Kind: "postgresql", Address: address, Database: cmp.Or(config.Database, config.User), User: config.User,
		password: config.Password}, nil
}

func (n *Node) registerDatabase(name string, db database, dataSource string) {
	n.t.Helper()
	parse := parsePostgreSQL
	if db.dialect == assent.MySQL {
		parse = parseMySQL
	}
	r, err := parse(dataSource)
	if err != nil {
		n.t.Fatalf("assenttest: the data source of %s: %v", name, err)
	}
	lockAmongProcesses(n.t, "the database "+r.Address+"/"+r.Database)
	if db.dialect == assent.MySQL {
		var version string
		read := func(scan func(...any) error) error { return scan(&version) }
		if err := db.run(assent.Statement{SQL: "select version()", Read: read}); err != nil {
			n.t.Fatalf("assenttest: the database %s: %v", name, err)
		}
		if strings.Contains(version, "MariaDB") {
			r.Kind = "mariadb"
		}
	}
	if r.password != "" {
		r.PasswordFile = filepath.Join(n.t.TempDir(), "password")
		if err := os.WriteFile(r.PasswordFile, []byte(r.password), 0o600); err != nil {
			n.t.Fatal(err)
		}
	}
	r.TLS, r.Force = "prefer", true // the database of a test seldom has a certificate
	path := "/resource/" + url.PathEscape(name)
	n.request(http.MethodPut, path, r, nil)
	n.cleanUpWith(http.MethodDelete, path+"?force=true", nil) // the test may drop its database
	n.request(http.MethodPost, path+"/outbox/claim", map[string]string{"reason": "a test begins"}, nil)
}
