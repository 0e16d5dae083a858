package sqlite

import (
	"errors"
	"maps"
	"testing"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

func TestScratchCopyCoversTheSchemaAndOverwritesNothing(t *testing.T) {
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	create := func() *DB {
		db, err := Open(ctx, Options{Path: t.TempDir() + "/catalog.db", Create: true})
		check(err)
		t.Cleanup(func() { check(db.Close()) })
		return db
	}
	source, scratch := create(), create()
	_, err := source.Init(ctx, uuid.New())
	check(err)
	_, err = scratch.ScratchCopy(ctx, source)
	check(err)
	if _, err := source.ScratchCopy(ctx, scratch); !errors.Is(err, catalog.ErrInvalid) {
		t.Errorf("copy into a catalog that is in use: %v", err)
	}

	copied, stored := map[string]int{}, map[string]int{}
	for _, table := range column.Tables() {
		copied[table.Name] = table.Width()
	}
	check(scratch.read(ctx, "test", func(snapshot *tx) error {
		return snapshot.query("SELECT name, ncol FROM pragma_table_list WHERE name NOT LIKE 'sqlite%' AND name <> 'counter'", func(scan column.Scan) error {
			var name string
			var width int
			err := scan(&name, &width)
			stored[name] = width
			return err
		})
	}))
	if !maps.Equal(copied, stored) {
		t.Errorf("column.Tables has %v, but the schema has %v", copied, stored)
	}
}
