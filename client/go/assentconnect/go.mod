module assent/assentconnect

go 1.27

require (
	assent v0.8.0
	connectrpc.com/connect/v2 v2.2.0
)

require (
	github.com/coder/websocket v1.8.15 // indirect
	google.golang.org/protobuf v1.36.11 // indirect
)

replace assent => ../
