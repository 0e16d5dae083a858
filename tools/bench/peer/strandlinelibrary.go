package peer

import (
	"context"

	"github.com/strandline/strandline"
)

var strandlineLibrary = Peer{
	Name: "strandline library", Role: Ours, Module: strandlineModule, Reads: true,
	Note: "DB.Append and DB.Rows on one stream, after strandline.Open with one shard in a new directory. It uploads to its directory bucket meanwhile, and starts without spare files",
	Open: openLibrary,
}

type libraryLog struct{ *strandline.DB }

func openLibrary(dir string, _ Options) (Log, error) {
	db, err := strandline.Open(context.Background(), strandline.Options{Dir: dir, Shards: 1})
	if err != nil {
		return nil, err
	}
	return libraryLog{db}, nil
}

func (l libraryLog) Producer(int) func(rec []byte) error {
	return func(rec []byte) error {
		_, err := l.Append(context.Background(), "log", rec)
		return err
	}
}

func (l libraryLog) Read(sink Sink) error {
	for row, err := range l.Rows(context.Background(), "log", strandline.ReadOptions{}) {
		if err == nil {
			err = sink(row.Payload)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
