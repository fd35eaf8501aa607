// A participant that debits accounts in MariaDB or MySQL, as a saga step or a TCC branch.
//
//	DATABASE_URL='user@tcp(localhost:3306)/bank' SECRET_FILE=bank.key PORT=9001 go run .
//
// POST /action, /compensate, /try, /confirm and /cancel take {"account": "alice", "amount": 25}.
package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql"
)

// What each operation adds to the account, in multiples of the amount.
var operations = map[string]struct {
	target            int
	balance, reserved int64
}{
	"action":     {tried, -1, 0},
	"compensate": {cancelled, 1, 0},
	"try":        {tried, 0, 1},
	"confirm":    {confirmed, -1, -1},
	"cancel":     {cancelled, 0, -1},
}

func verifySignature(secret []byte, r *http.Request, body []byte) bool {
	parts, _ := url.ParseQuery(strings.ReplaceAll(r.Header.Get("Assent-Signature"), ",", "&"))
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%s\n%s\n%s\n", parts.Get("t"), r.Method, r.RequestURI)
	for _, name := range []string{"Xid", "Namespace", "Encoding", "Branch", "Op", "Token", "Incarnation"} {
		fmt.Fprintln(mac, r.Header.Get("Assent-"+name))
	}
	mac.Write(body)
	signedMs, err := strconv.ParseInt(parts.Get("t"), 10, 64)
	return err == nil && time.Since(time.UnixMilli(signedMs)).Abs() < 5*time.Minute &&
		hmac.Equal([]byte(parts.Get("v3")), []byte(hex.EncodeToString(mac.Sum(nil))))
}

func handleCall(db *sql.DB, secret []byte, r *http.Request) (int, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, 65536))
	if err != nil || !verifySignature(secret, r, body) {
		return 401, err
	}
	op, known := operations[r.Header.Get("Assent-Op")]
	if !known || r.URL.Path != "/"+r.Header.Get("Assent-Op") {
		return 404, nil
	}
	c, err := parseCall(r.Header)
	if err != nil {
		return 0, err
	}
	return runGuarded(r.Context(), db, c, op.target, func(tx *sql.Tx) (bool, error) {
		var debit struct {
			Account string
			Amount  int64
		}
		if json.Unmarshal(body, &debit) != nil || debit.Amount <= 0 {
			return false, nil
		}
		balance, reserved := op.balance*debit.Amount, op.reserved*debit.Amount
		result, err := tx.Exec(`update accounts set balance = balance + ?, reserved = reserved + ?
			where name = ? and balance + ? >= reserved + ?`, balance, reserved, debit.Account, balance, reserved)
		if err != nil {
			return false, err
		}
		rows, err := result.RowsAffected()
		return rows == 1, err
	})
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	secret, err := os.ReadFile(os.Getenv("SECRET_FILE"))
	exitOn(err)
	db, err := sql.Open("mysql", os.Getenv("DATABASE_URL"))
	exitOn(err)
	db.SetMaxOpenConns(10)
	exitOn(createGuardTable(db))
	_, err = db.Exec(`create table if not exists accounts (
		name varchar(64) primary key, balance bigint not null, reserved bigint not null default 0)`)
	exitOn(err)
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		status, err := handleCall(db, bytes.TrimRight(secret, "\r\n"), r)
		if err != nil {
			log.Print(err)
			status = 500
		}
		w.WriteHeader(status)
	})
	server := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), ReadTimeout: time.Minute}
	exitOn(server.ListenAndServe())
}
