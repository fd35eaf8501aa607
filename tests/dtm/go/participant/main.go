// Participants on grpc-go and net/http, and a proxy, for tests/node/executor/test_caller_go.c.
//
// It writes its CA certificate to the file named by its argument, prints its ports, and serves on
// loopback until its input ends.
package main

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

var state struct {
	sync.Mutex
	held    int
	release chan struct{}
	proxied string // the last request to the proxy
	server  *grpc.Server
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func hold(ctx context.Context) {
	state.Lock()
	state.held++
	release := state.release
	state.Unlock()
	select {
	case <-release:
	case <-ctx.Done():
	}
	state.Lock()
	state.held--
	state.Unlock()
}

func release() {
	state.Lock()
	defer state.Unlock()
	close(state.release)
	state.release = make(chan struct{})
}

func filler(size string) []byte {
	n, _ := strconv.Atoi(size)
	return bytes.Repeat([]byte("x"), n)
}

type rawCodec struct{}

func (rawCodec) Name() string                          { return "proto" }
func (rawCodec) Marshal(v interface{}) ([]byte, error) { return v.([]byte), nil }
func (rawCodec) Unmarshal(data []byte, v interface{}) error {
	*v.(*[]byte) = data
	return nil
}

func serveMethod(_ interface{}, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	if method == "/t.T/early" {
		return status.Error(codes.Aborted, "库存不足 ")
	}
	var request, reply []byte
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	switch strings.TrimPrefix(method, "/t.T/") {
	case "reply":
		reply = filler(string(request))
	case "size":
		reply = []byte(strconv.Itoa(len(request)))
	case "binary":
		values, _ := metadata.FromIncomingContext(stream.Context())
		reply = []byte(fmt.Sprintf("%x", strings.Join(values.Get("x-bin"), "")))
	case "peer":
		from, _ := peer.FromContext(stream.Context())
		reply = []byte(from.Addr.String())
	case "hold":
		hold(stream.Context())
	}
	return stream.SendMsg(reply)
}

func listen() (net.Listener, int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	return listener, listener.Addr().(*net.TCPAddr).Port
}

func startGrpc(options ...grpc.ServerOption) (*grpc.Server, int) {
	server := grpc.NewServer(append(options, grpc.ForceServerCodec(rawCodec{}),
		grpc.UnknownServiceHandler(serveMethod))...)
	listener, port := listen()
	go server.Serve(listener)
	return server, port
}

func servePath(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/t.T/early" {
		http.Error(w, "no stock", http.StatusConflict)
		return
	}
	body, _ := io.ReadAll(r.Body)
	switch strings.TrimPrefix(r.URL.Path, "/t.T/") {
	case "reply":
		w.Write(filler(string(body)))
	case "size":
		fmt.Fprint(w, len(body))
	case "peer":
		fmt.Fprint(w, r.RemoteAddr)
	case "hold":
		hold(r.Context())
	case "truncated":
		w.Header().Set("Content-Encoding", "gzip")
		w.Write([]byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\xff\xab\x56\x4a"))
	case "moved":
		http.Redirect(w, r, "size", http.StatusTemporaryRedirect)
	case "reset":
		panic(http.ErrAbortHandler)
	case "release":
		release()
	case "held", "proxied":
		state.Lock()
		defer state.Unlock()
		if strings.HasSuffix(r.URL.Path, "held") {
			fmt.Fprint(w, state.held)
		} else {
			fmt.Fprint(w, state.proxied)
			state.proxied = ""
		}
	case "start":
		server, port := startGrpc()
		state.Lock()
		defer state.Unlock()
		state.server = server
		fmt.Fprint(w, port)
	case "stop": // held calls end after the GOAWAY
		state.Lock()
		server := state.server
		state.Unlock()
		if len(body) > 0 {
			time.AfterFunc(200*time.Millisecond, release)
		}
		server.GracefulStop()
	default:
		fmt.Fprint(w, r.Proto, " ", r.Host, " ", r.RequestURI, " ", r.Header.Get("Authorization"))
	}
}

// It connects to loopback whatever the host, and answers requests that are not tunnelled itself.
func serveProxy(w http.ResponseWriter, r *http.Request) {
	state.Lock()
	state.proxied = r.Method + " " + r.RequestURI + " " + r.Header.Get("Proxy-Authorization")
	state.Unlock()
	if r.Method != http.MethodConnect {
		return
	}
	_, port, _ := net.SplitHostPort(r.RequestURI)
	target, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer target.Close()
	client, buffered, err := w.(http.Hijacker).Hijack()
	must(err)
	io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		io.Copy(client, target)
		client.Close()
	}()
	io.Copy(target, buffered)
}

func startHTTP(handler http.HandlerFunc, certificate *tls.Certificate, http2 bool) int {
	server := &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}
	listener, port := listen()
	if certificate == nil {
		go server.Serve(listener)
		return port
	}
	server.TLSConfig = &tls.Config{Certificates: []tls.Certificate{*certificate}}
	if !http2 {
		server.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){}
	}
	go server.ServeTLS(listener, "", "")
	return port
}

func makeCertificate(path string) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		DNSNames:    []string{"bank.test", "remote.test", "xn--jn2a72x.test"}}
	template.Subject.CommonName = "assent test"
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	must(err)
	must(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func main() {
	state.release = make(chan struct{})
	certificate := makeCertificate(os.Args[1])
	_, plain := startGrpc()
	_, secure := startGrpc(grpc.Creds(credentials.NewServerTLSFromCert(certificate)))
	_, narrow := startGrpc(grpc.MaxConcurrentStreams(3))
	fmt.Println(startHTTP(servePath, nil, false), startHTTP(servePath, certificate, false),
		startHTTP(servePath, certificate, true), plain, secure, narrow, startHTTP(serveProxy, nil, false))
	io.Copy(io.Discard, os.Stdin)
}
