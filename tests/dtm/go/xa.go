// Mode XA: both sides are databases of one MariaDB, and the money moves in what they have prepared.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/dtm-labs/client/dtmcli"
	"github.com/dtm-labs/client/dtmgrpc"
	"github.com/go-sql-driver/mysql"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

var changes = map[string]int{"payer": -30, "payee": +30}

// DTM's client knows databases by TCP only; every such connection goes to the socket instead.
func database(name string) dtmcli.DBConf {
	return dtmcli.DBConf{Driver: "mysql", Host: "socket", User: "root", Db: name}
}

type xaBank struct{ *sql.DB } // to look from outside

func openXA(socket string) xaBank {
	mysql.RegisterDialContext("tcp", func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	})
	db, err := sql.Open("mysql", "root@tcp(socket)/")
	must(err)
	tables := []string{"create database dtm_barrier", `create table dtm_barrier.barrier (
		id bigint primary key auto_increment, trans_type varchar(45), gid varchar(128), branch_id varchar(128),
		op varchar(45), barrier_id varchar(45), reason varchar(45), unique key (gid, branch_id, op, barrier_id))`}
	for name := range changes {
		tables = append(tables, "create database "+name, "create table "+name+".account (balance int)",
			"insert into "+name+".account values (100)")
	}
	for _, statement := range tables {
		_, err = db.Exec(statement)
		must(err)
	}
	return xaBank{db}
}

// branch is called to change the balance, and by the server to commit or roll back.
func (b xaBank) branch(ctx context.Context, name string) error {
	var connection int
	err := dtmgrpc.XaLocalTransaction(ctx, database(name), func(db *sql.DB, _ *dtmgrpc.XaGrpc) error {
		if err := db.QueryRow("select connection_id()").Scan(&connection); err != nil {
			return err
		}
		_, err := db.Exec("update account set balance = balance + ?", changes[name])
		return err
	})
	// MariaDB lets nobody else end a prepared branch before it has seen the end of this connection.
	for left := 1; err == nil && connection != 0 && left != 0 && ctx.Err() == nil; {
		err = b.QueryRow("select count(*) from information_schema.processlist where id = ?", connection).Scan(&left)
	}
	return err
}

func (b xaBank) prepared() (n int) {
	rows, err := b.Query("xa recover")
	must(err)
	defer rows.Close()
	for rows.Next() {
		n++
	}
	must(rows.Err())
	return n
}

// settles waits until nothing is prepared, and then wants these balances.
func (b xaBank) settles(gid string, want map[string]int) {
	for end := time.Now().Add(patience); b.prepared() != 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			must(fmt.Errorf("%s: %d branches are still prepared", gid, b.prepared()))
		}
	}
	for name := range changes {
		var balance int
		must(b.QueryRow("select balance from " + name + ".account").Scan(&balance))
		if balance != want[name] {
			must(fmt.Errorf("%s: %s has %d, not %d", gid, name, balance, want[name]))
		}
	}
}

func runXA(socket, server string) {
	b := openXA(socket)
	service := grpc.ServiceDesc{ServiceName: "bank.XA", HandlerType: (*any)(nil)}
	for name := range changes {
		name := name
		service.Methods = append(service.Methods, method(name, func(ctx context.Context, _ string) error {
			return b.branch(ctx, name)
		}))
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	participants := grpc.NewServer()
	participants.RegisterService(&service, &struct{}{})
	go func() { must(participants.Serve(listener)) }()

	transfer := func(gid string, verdict error) {
		err := dtmgrpc.XaGlobalTransaction(server, gid, func(xa *dtmgrpc.XaGrpc) error {
			for name := range changes {
				url := listener.Addr().String() + "/bank.XA/" + name
				if err := xa.CallBranch(&emptypb.Empty{}, url, &emptypb.Empty{}); err != nil {
					return err
				}
			}
			if n := b.prepared(); n != len(changes) {
				return fmt.Errorf("%d branches are prepared", n)
			}
			return verdict
		})
		if !errors.Is(err, verdict) {
			must(fmt.Errorf("%s: %v", gid, err))
		}
	}
	transfer("xa-commit", nil)
	b.settles("xa-commit", map[string]int{"payer": 70, "payee": 130})
	transfer("xa-rollback", errors.New("the payer thinks better of it"))
	b.settles("xa-rollback", map[string]int{"payer": 70, "payee": 130})
	fmt.Println("ok")
}
