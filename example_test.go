package strandline_test

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/strandline/strandline"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	db, err := strandline.Open(ctx, strandline.Options{Dir: dir})
	must(err)
	defer func() { must(db.Close()) }()

	_, err = db.Append(ctx, "orders", []byte("placed"), []byte("paid"))
	must(err)
	for row, err := range db.Rows(ctx, "orders", strandline.ReadOptions{}) {
		must(err)
		fmt.Printf("%d %s\n", row.Seq, row.Payload)
	}
	// Output:
	// 1 placed
	// 2 paid
}

func ExampleOpen_readOnly() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	db, err := strandline.Open(ctx, strandline.Options{Dir: dir})
	must(err)
	defer func() { must(db.Close()) }()

	_, err = db.Append(ctx, "orders", []byte("placed"))
	must(err)
	must(db.Flush(ctx)) // another process cannot ask an embedded writer for its local rows

	reader, err := strandline.Open(ctx, strandline.Options{Dir: dir, ReadOnly: true})
	must(err)
	defer func() { must(reader.Close()) }()
	for row, err := range reader.Rows(ctx, "orders", strandline.ReadOptions{}) {
		must(err)
		fmt.Printf("%d %s\n", row.Seq, row.Payload)
	}
	// Output: 1 placed
}

func ExampleDB_Trim() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	db, err := strandline.Open(ctx, strandline.Options{Dir: dir})
	must(err)
	defer func() { must(db.Close()) }()

	appended, err := db.Append(ctx, "orders", []byte("placed"), []byte("paid"), []byte("snapshot"))
	must(err)
	must(db.Trim(ctx, "orders", appended.LastToken))
	for row, err := range db.Rows(ctx, "orders", strandline.ReadOptions{}) {
		must(err)
		fmt.Printf("%d %s\n", row.Seq, row.Payload)
	}
	// Output: 3 snapshot
}

func ExampleDB_AppendRows() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	db, err := strandline.Open(ctx, strandline.Options{Dir: dir})
	must(err)
	defer func() { must(db.Close()) }()

	rows := []strandline.Record{{Payload: []byte("paid"), Txn: []byte("tx-7")}}
	for range 2 { // the key makes the second call a retry
		_, err = db.AppendRows(ctx, "orders", rows, strandline.AppendOptions{Ack: "shared", Key: "payment-7"})
		must(err)
	}
	for row, err := range db.Rows(ctx, "orders", strandline.ReadOptions{}) {
		must(err)
		fmt.Printf("%d %s\n", row.Seq, row.Payload)
	}
	// Output: 1 paid
}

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
