package main

import (
	"testing"

	"github.com/strandline/strandline/internal/pgserver"
)

func TestCatalogSchemaThroughPgBouncer(t *testing.T) {
	direct, dir := pgserver.NewDatabase(t), t.TempDir()
	appendOnce(t, "one", "--dir", dir, "--catalog", pgserver.PgBouncer(t, direct), "--catalog-schema", "logs")
	readOnly := []string{"--dir", dir, "--catalog", direct + "&default_transaction_read_only=on", "--catalog-schema", "logs"}
	for _, command := range [][]string{
		{"cat", "Orders"},
		{"streams"},
		{"status"},
		{"rm", "--prefix", "Ord", "--dry-run"},
		{"events"},
		{"fsck", "--deep"},
		{"topology", "show"},
		{"topology", "set", "--shards", "2", "--dry-run"},
		{"auditor", "--once", "--dry-run", "--sweep"},
	} {
		cli(t, "", with(command, readOnly...)...).want(t, exitOK)
	}
	cli(t, "", "cat", "Orders", "--dir", dir, "--catalog", direct+"&search_path=logs").want(t, exitFailed, "search_path", "--catalog-schema strandline")
	cli(t, "", "status", "--dir", dir, "--catalog", direct+"&search_path=other", "--catalog-schema", "logs").want(t, exitOK, "search_path")
	cli(t, "", "topology", "set", "--shards", "2", "--dry-run", "--dir", dir, "--catalog", direct+"&search_path=other", "--catalog-schema", "logs").want(t, exitOK, "search_path")
	cli(t, "", "cat", "Orders", "--dir", dir, "--catalog-schema", "logs").want(t, exitUsage, "--catalog-schema")
}
