package export

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
)

var errRowCount = errors.New("its columns have different numbers of rows")

// filterParquet copies the values of the kept rows, one page at a time, so that no column is derived again.
// Without out, it reads only the columns stream and position.
func filterParquet(in *io.SectionReader, f *rowFilter, out io.Writer, derived []field) error {
	const readBytes = 1 << 20
	file, err := parquet.OpenFile(in, in.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.ReadBufferSize(readBytes))
	if err != nil {
		return err
	}
	var e *parquetEncoder
	if out != nil {
		schema, err := schemaOf(file, derived)
		if err != nil {
			return err
		}
		e = newParquetEncoder(out, schema, derived)
	}
	for _, group := range file.RowGroups() {
		keep, err := keptRows(group, f)
		if err != nil {
			return err
		}
		if e == nil || !slices.Contains(keep, true) {
			continue
		}
		if err := e.copyGroup(group, keep); err != nil {
			return err
		}
	}
	if e == nil {
		return nil
	}
	return e.close()
}

// schemaOf finds the columns with which a file was written. An export can gain those of Kafka records.
func schemaOf(file *parquet.File, derived []field) (columns, error) {
	for _, schema := range []columns{streamColumns, topicColumns, mixedColumns} {
		if parquet.EqualNodes(file.Schema(), parquetSchema(schema, derived)) {
			return schema, nil
		}
	}
	return 0, errors.New("its columns are not those of this export, so delete the rows with the program that wrote it")
}

// keptRows returns one decision for each row of a group.
func keptRows(group parquet.RowGroup, f *rowFilter) (keep []bool, _ error) {
	stream, hasStream := group.Schema().Lookup("stream")
	position, hasPosition := group.Schema().Lookup("position")
	isText := func(c parquet.LeafColumn) bool { return c.Node.Type().Kind() == parquet.ByteArray }
	if !hasStream || !hasPosition || !isText(stream) || !isText(position) {
		return nil, errors.New("it lacks the column stream or position")
	}
	type streamRun struct {
		name []byte
		rows int
	}
	var runs []streamRun
	err := eachPage(group.ColumnChunks()[stream.ColumnIndex], func(values []parquet.Value) error {
		for _, v := range values {
			if len(runs) == 0 || string(runs[len(runs)-1].name) != string(v.ByteArray()) {
				runs = append(runs, streamRun{name: slices.Clone(v.ByteArray())})
			}
			runs[len(runs)-1].rows++
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = eachPage(group.ColumnChunks()[position.ColumnIndex], func(values []parquet.Value) error {
		for _, v := range values {
			if len(runs) == 0 {
				return errRowCount
			}
			kept, err := f.keeps(runs[0].name, v.ByteArray())
			if err != nil {
				return err
			}
			keep = append(keep, kept)
			runs[0].rows--
			if runs[0].rows == 0 {
				runs = runs[1:]
			}
		}
		return nil
	})
	if err == nil && int64(len(keep)) != group.NumRows() {
		return nil, errRowCount
	}
	return keep, err
}

// copyGroup writes the kept rows of a group as one group.
func (e *parquetEncoder) copyGroup(group parquet.RowGroup, keep []bool) error {
	for column, w := range e.writer.ColumnWriters() {
		rows := 0
		err := eachPage(group.ColumnChunks()[column], func(values []parquet.Value) error {
			kept := values[:0]
			for _, v := range values {
				if v.RepetitionLevel() == 0 {
					rows++
				}
				if rows == 0 || rows > len(keep) {
					return errRowCount
				}
				if keep[rows-1] {
					kept = append(kept, v)
				}
			}
			if len(kept) == 0 {
				return nil
			}
			_, err := w.WriteRowValues(kept)
			return err
		})
		if err != nil {
			return err
		}
		if rows != len(keep) {
			return errRowCount
		}
	}
	return e.writer.Flush()
}

// eachPage calls f with the values of each page, which f may change and must not keep.
func eachPage(chunk parquet.ColumnChunk, f func([]parquet.Value) error) (err error) {
	pages := chunk.Pages()
	defer func() { err = errors.Join(err, pages.Close()) }()
	var values []parquet.Value
	for {
		page, err := pages.ReadPage()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		values = slices.Grow(values[:0], int(page.NumValues()))[:page.NumValues()]
		if n, err := page.Values().ReadValues(values); n != len(values) {
			return errors.Join(fmt.Errorf("a page has %d of its %d values", n, len(values)), err)
		}
		err = f(values)
		parquet.Release(page)
		if err != nil {
			return err
		}
	}
}
