package export

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	// batchBytes fits a core's cache, and is large enough to make the handover cheap.
	batchBytes = 256 << 10
	// batchRows ends a batch of tiny rows, which take more memory than their bytes.
	batchRows = 1536
	// batchCells lowers that for a table with many columns, each of which takes memory even if it is null.
	batchCells = 32 * batchRows
	// batchCount lets the source read on while the encoder writes a row group, and the reverse while a chunk is decoded.
	batchCount = 24
	// tableBatchCount is lower, because the derived columns of a batch can take several times its bytes.
	tableBatchCount = 8
)

// columns selects a file's schema.
type columns int

const (
	streamColumns columns = iota
	topicColumns          // adds those of Kafka records
	mixedColumns          // also, but the partition and offset of other rows are null
)

// encoder writes one file. It does not keep the rows.
type encoder interface {
	encode(rows []exportsource.Row, derived []cells) error
	close() error
}

// batch owns copies of rows.
type batch struct {
	rows    []exportsource.Row
	headers []topic.Header
	data    []byte
	bytes   int

	deriver  *deriver // nil in a plain export
	deriving sync.WaitGroup
}

// keep copies a value, and keeps nil apart from empty.
func (b *batch) keep(value []byte) []byte {
	if value == nil {
		return nil
	}
	if b.data == nil {
		b.data = make([]byte, 0, batchBytes)
	}
	b.data = append(b.data, value...)
	return b.data[len(b.data)-len(value):]
}

func (b *batch) add(row *exportsource.Row) {
	b.rows = append(b.rows, *row)
	kept := &b.rows[len(b.rows)-1]
	kept.Payload, kept.Key = b.keep(row.Payload), b.keep(row.Key)
	for _, h := range row.Headers {
		b.headers = append(b.headers, topic.Header{Key: h.Key, Value: b.keep(h.Value)})
	}
	kept.Headers = b.headers[len(b.headers)-len(row.Headers):]
}

// fileWriter encodes one data file on a second goroutine. It ends in a successful finish, or in abort.
type fileWriter struct {
	out     stagingWriter
	encoder encoder // belongs to the goroutine while it runs
	rows    int64
	streams streamSet
	table   Table
	format  Format
	tally   tally // belongs to the goroutine while it runs

	maxRows int // of a batch
	filling *batch
	free    chan *batch
	full    chan *batch // nil while the goroutine is not running
	worker  *errgroup.Group
	failed  context.Context
}

func newFileWriter(out stagingWriter, format Format, schema columns, table Table) *fileWriter {
	w := &fileWriter{out: out, table: table, format: format, filling: &batch{}, free: make(chan *batch, batchCount)}
	w.maxRows = min(batchRows, 1+batchCells/max(len(table.fields()), 1))
	batches := batchCount
	if table != (Table{}) {
		batches = tableBatchCount
	}
	for range batches - 1 {
		w.free <- &batch{}
	}
	if format == Parquet {
		w.encoder = newParquetEncoder(out, schema, table.fields())
	} else {
		w.encoder = newNDJSONEncoder(out, schema, table.fields())
	}
	return w
}

func (w *fileWriter) add(row *exportsource.Row) error {
	size := row.Size()
	w.streams.add(row.Stream)
	w.rows++
	if size > 4*batchBytes { // queued copies of large rows would exceed the memory budget
		if err := w.drain(); err != nil {
			return err
		}
		alone := &batch{rows: []exportsource.Row{*row}}
		w.startDeriving(alone)
		return w.encode(alone)
	}
	w.filling.add(row)
	w.filling.bytes += size
	if w.filling.bytes < batchBytes && len(w.filling.rows) < w.maxRows {
		return nil
	}
	return w.send()
}

func (w *fileWriter) send() error {
	if w.full == nil {
		w.start()
	}
	w.startDeriving(w.filling)
	w.full <- w.filling
	select {
	case w.filling = <-w.free:
		return nil
	case <-w.failed.Done():
		return w.stop()
	}
}

// startDeriving gives each batch its own goroutine, because deriving takes longer than reading or encoding.
func (w *fileWriter) startDeriving(b *batch) {
	if w.table == (Table{}) {
		return
	}
	if b.deriver == nil {
		b.deriver = newDeriver(w.table, w.format)
	}
	b.deriving.Go(func() { b.deriver.derive(b.rows) })
}

func (w *fileWriter) encode(b *batch) error {
	if b.deriver == nil {
		return w.encoder.encode(b.rows, nil)
	}
	b.deriving.Wait()
	w.tally.add(b.deriver.tally)
	return w.encoder.encode(b.rows, b.deriver.cells)
}

func (w *fileWriter) start() {
	full := make(chan *batch, batchCount)
	w.full = full
	w.worker, w.failed = errgroup.WithContext(context.Background())
	w.worker.Go(func() error {
		for b := range full {
			if err := w.encode(b); err != nil {
				return err
			}
			b.rows, b.headers, b.data, b.bytes = b.rows[:0], b.headers[:0], b.data[:0], 0
			w.free <- b
		}
		return nil
	})
}

func (w *fileWriter) stop() error {
	if w.full == nil {
		return nil
	}
	close(w.full)
	err := w.worker.Wait()
	for b := range w.full { // the goroutine leaves batches if it fails
		b.deriving.Wait()
	}
	w.full = nil
	return err
}

// drain encodes every row that was added, and ends the goroutine.
func (w *fileWriter) drain() error {
	if len(w.filling.rows) > 0 {
		if err := w.send(); err != nil {
			return err
		}
	}
	return w.stop()
}

func (w *fileWriter) finish() (staged, error) {
	if err := w.drain(); err != nil {
		return staged{}, err
	}
	if err := w.encoder.close(); err != nil {
		return staged{}, err
	}
	return w.out.finish()
}

func (w *fileWriter) abort() {
	_ = w.stop() // the caller already has an error
	w.out.abort()
}
