package assenttest

import (
	"strings"
	"testing"
)

func TestADataSourceOfMySQLGivesItsResource(t *testing.T) {
	for dataSource, expected := range map[string]resource{
		"shop:p@ss:/w@tcp(db:3307)/orders?parseTime=true": {User: "shop", password: "p@ss:/w", Address: "db:3307"},
		"root@unix(/run/mysqld/mysqld.sock)/orders":       {User: "root", Address: "/run/mysqld/mysqld.sock"},
		"root@tcp([::1])/orders":                          {User: "root", Address: "[::1]:3306"},
		"root:secret@/orders":                             {User: "root", password: "secret", Address: "127.0.0.1:3306"},
	} {
		expected.Kind, expected.Database = "mysql", "orders"
		if found, err := parseMySQL(dataSource); err != nil || found != expected {
			t.Error(dataSource, found, err)
		}
	}
	if _, err := parseMySQL("root@tcp(db)/"); err == nil {
		t.Error("a data source without a database is accepted")
	}
}

func TestAProgramThatDoesNotStartIsExplained(t *testing.T) {
	for program, cause := range map[string]string{"/no/assentd": "ASSENTD", "false": "has not started"} {
		if _, err := startProgram(program); err == nil || !strings.Contains(err.Error(), cause) {
			t.Error(program, err)
		}
	}
}
