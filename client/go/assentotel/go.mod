module assent/assentotel

go 1.27

require (
	assent v0.8.0
	go.opentelemetry.io/otel v1.48.0
	go.opentelemetry.io/otel/trace v1.48.0
)

require github.com/cespare/xxhash/v2 v2.3.0 // indirect

replace assent => ../
