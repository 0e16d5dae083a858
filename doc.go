// Package strandline embeds a durable log on object storage in a Go program.
//
//	db, err := strandline.Open(ctx, strandline.Options{Dir: "data"})
//	if err != nil {
//		return err
//	}
//	defer db.Close()
//	_, err = db.Append(ctx, "orders", []byte("one"))
//
// A [DB] runs the same writer and auditor as "strandline up", without a listener. It follows
// reshards, and the command line reads its data. Only one DB or server may own the shards;
// any number may open the deployment with [Options.ReadOnly].
//
// Options, results and errors are those of package client, which connects to running servers.
package strandline
