module assent/assentsqlx

go 1.27

require (
	assent v0.8.0
	github.com/jmoiron/sqlx v1.4.0
)

replace assent => ../
