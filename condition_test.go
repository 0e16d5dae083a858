package strandline_test

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/strandline/strandline"
)

func ExampleDB_AppendRows_ifLast() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	db, err := strandline.Open(ctx, strandline.Options{Dir: dir})
	must(err)
	defer func() { must(db.Close()) }()

	opened, err := db.Append(ctx, "account", []byte("opened"))
	must(err)
	for range 2 {
		_, err := db.AppendRows(ctx, "account", []strandline.Record{{Payload: []byte("closed")}}, strandline.AppendOptions{IfLast: opened.LastToken})
		fmt.Println("conflict:", errors.Is(err, strandline.ErrCondition))
	}
	// Output:
	// conflict: false
	// conflict: true
}
