package export

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/export/exportsource"
)

const (
	// rowGroupBytes bounds the compressed pages that are held in memory.
	rowGroupBytes = 16 << 20
	// rowGroupStreams bounds the dictionary of stream names, which the library does not count.
	rowGroupStreams = 1 << 15
	// pageBytes ends a page of payloads after each batch, so that the library's copies of it stay in a core's cache.
	pageBytes = batchBytes / 2
	// writeBytes is the size of the blocks that hold a row group. They are written without another copy.
	writeBytes = 256 << 10
	// tableWriteBytes is smaller, because each of a table's many columns takes at least one block.
	tableWriteBytes = 32 << 10
	// tablePagesBytes bounds the open pages of all derived columns together.
	tablePagesBytes = 4 << 20
)

// The schemas use only what Spark reads: no nanoseconds, unsigned integers or version 2 encodings.
type (
	streamSchema struct {
		Stream   string `parquet:"stream,dict"`
		Position string `parquet:"position"`
		Time     int64  `parquet:"time,timestamp(microsecond)"`
		Payload  []byte `parquet:"payload,optional"`
	}
	topicSchema struct {
		Stream    string         `parquet:"stream,dict"`
		Position  string         `parquet:"position"`
		Time      int64          `parquet:"time,timestamp(microsecond)"`
		Payload   []byte         `parquet:"payload,optional"`
		Partition int32          `parquet:"partition"`
		Offset    int64          `parquet:"offset"`
		Key       []byte         `parquet:"key,optional"`
		Headers   []headerSchema `parquet:"headers,list"`
	}
	mixedSchema struct {
		Stream    string         `parquet:"stream,dict"`
		Position  string         `parquet:"position"`
		Time      int64          `parquet:"time,timestamp(microsecond)"`
		Payload   []byte         `parquet:"payload,optional"`
		Partition *int32         `parquet:"partition"`
		Offset    *int64         `parquet:"offset"`
		Key       []byte         `parquet:"key,optional"`
		Headers   []headerSchema `parquet:"headers,list"`
	}
	headerSchema struct {
		Key   string `parquet:"key"`
		Value []byte `parquet:"value,optional"`
	}
)

// The leaf columns, in the order of the schemas.
const (
	streamColumn = iota
	positionColumn
	timeColumn
	payloadColumn
	partitionColumn
	offsetColumn
	keyColumn
	headerKeyColumn
	headerValueColumn
	columnCount
)

// parquetEncoder writes whole columns, which needs no reflection and no allocation per row.
type parquetEncoder struct {
	out          io.Writer
	buffer       *bufio.Writer                    // between writer and out
	writer       *parquet.GenericWriter[struct{}] // it gets columns, so its row type is unused
	schema       columns
	firstDerived int       // the leaf column
	groupStart   int64     // the file's size before the open row group
	streams      streamSet // of that group

	columns [columnCount][]parquet.Value
	derived []parquet.Value // of one column at a time
	text    []byte          // the bytes of this batch's strings
}

func newParquetEncoder(out io.Writer, schema columns, derived []field) *parquetEncoder {
	blockBytes, openBytes := writeBytes, pageBytes
	if len(derived) > 0 {
		openBytes = min(pageBytes, tablePagesBytes/len(derived))
		blockBytes = min(tableWriteBytes, openBytes)
	}
	options := []parquet.WriterOption{
		parquet.Compression(&fastSnappy{}), parquet.DataPageVersion(1), parquet.DataPageStatistics(false),
		parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain), parquet.WriteBufferSize(0),
		parquet.PageBufferSize(openBytes), parquet.ColumnPageBuffers(parquet.NewChunkBufferPool(blockBytes)),
	}
	// The bounds of these columns would copy values of any size into the footer.
	for _, column := range []string{"payload", "key", "headers.list.element.key", "headers.list.element.value"} {
		options = append(options, parquet.SkipPageBounds(strings.Split(column, ".")...))
	}
	for _, f := range derived {
		if f.kind == StringColumn {
			options = append(options, parquet.SkipPageBounds(f.name))
		}
	}
	e := &parquetEncoder{out: out, buffer: bufio.NewWriter(out), schema: schema}
	e.writer = parquet.NewGenericWriter[struct{}](e.buffer, append(options, parquetSchema(schema, derived))...)
	e.firstDerived = len(e.writer.ColumnWriters()) - len(derived)
	return e
}

// encode writes the payloads and the other columns at the same time.
func (e *parquetEncoder) encode(rows []exportsource.Row, derived []cells) error {
	var others errgroup.Group
	others.Go(func() error { return errors.Join(e.writeOthers(rows), e.writeDerived(derived)) })
	if err := errors.Join(e.writePayloads(rows), others.Wait()); err != nil {
		return err
	}
	if e.writer.Size()-e.groupStart < rowGroupBytes && e.streams.distinct < rowGroupStreams {
		return nil
	}
	err := e.writer.Flush()
	e.groupStart, e.streams = e.writer.Size(), streamSet{}
	return err
}

func (e *parquetEncoder) writePayloads(rows []exportsource.Row) error {
	values := e.resize(payloadColumn, len(rows))
	for i := range rows {
		values[i] = nullable(payloadColumn, rows[i].Payload, 0, 0)
	}
	return e.writeColumn(payloadColumn)
}

func (e *parquetEncoder) writeDerived(derived []cells) error {
	for i, w := range e.writer.ColumnWriters()[e.firstDerived:] {
		e.derived = derived[i].parquetValues(e.derived)
		if _, err := w.WriteRowValues(e.derived); err != nil {
			return err
		}
	}
	return nil
}

func (e *parquetEncoder) writeOthers(rows []exportsource.Row) error {
	e.text = e.text[:0]
	streams, positions, times := e.resize(streamColumn, len(rows)), e.resize(positionColumn, len(rows)), e.resize(timeColumn, len(rows))
	var stream parquet.Value
	for i := range rows {
		row := &rows[i]
		if i == 0 || row.Stream != rows[i-1].Stream {
			stream = e.textValue(row.Stream)
			e.streams.add(row.Stream)
		}
		streams[i] = stream
		e.text = appendPosition(e.text, row.Pos)
		positions[i] = parquet.ByteArrayValue(e.text[len(e.text)-len(zeroPosition):])
		if i > 0 && row.Time == rows[i-1].Time {
			times[i] = times[i-1]
		} else {
			times[i] = parquet.Int64Value(time.Unix(0, row.Time).UnixMicro())
		}
		if e.schema != streamColumns {
			e.putRecord(row)
		}
	}
	for column := range e.firstDerived {
		if column == payloadColumn {
			continue
		}
		if err := e.writeColumn(column); err != nil {
			return err
		}
	}
	return nil
}

// resize returns space for n values of an empty column.
func (e *parquetEncoder) resize(column, n int) []parquet.Value {
	e.columns[column] = slices.Grow(e.columns[column], n)[:n]
	return e.columns[column]
}

func (e *parquetEncoder) put(column int, v parquet.Value) {
	e.columns[column] = append(e.columns[column], v)
}

// validText replaces invalid UTF-8, for which readers would reject the whole file.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func (e *parquetEncoder) textValue(s string) parquet.Value {
	start := len(e.text)
	e.text = append(e.text, validText(s)...)
	return parquet.ByteArrayValue(e.text[start:])
}

// nullable returns a value that has the definition level nullLevel if it is nil.
func nullable(column int, value []byte, repetition, nullLevel int) parquet.Value {
	if value == nil {
		return parquet.NullValue().Level(repetition, nullLevel, column)
	}
	return parquet.ByteArrayValue(value).Level(repetition, nullLevel+1, column)
}

func (e *parquetEncoder) putRecord(row *exportsource.Row) {
	partition, offset := parquet.Int32Value(row.Partition), parquet.Int64Value(row.Offset)
	switch {
	case e.schema == topicColumns:
	case row.InTopic:
		partition, offset = partition.Level(0, 1, partitionColumn), offset.Level(0, 1, offsetColumn)
	default:
		partition, offset = parquet.NullValue(), parquet.NullValue()
	}
	e.put(partitionColumn, partition)
	e.put(offsetColumn, offset)
	e.put(keyColumn, nullable(keyColumn, row.Key, 0, 0))
	if len(row.Headers) == 0 {
		e.put(headerKeyColumn, parquet.NullValue())
		e.put(headerValueColumn, parquet.NullValue())
	}
	for i, h := range row.Headers {
		repetition := min(i, 1)
		e.put(headerKeyColumn, e.textValue(h.Key).Level(repetition, 1, headerKeyColumn))
		e.put(headerValueColumn, nullable(headerValueColumn, h.Value, repetition, 1))
	}
}

func (e *parquetEncoder) writeColumn(column int) error {
	_, err := e.writer.ColumnWriters()[column].WriteRowValues(e.columns[column])
	e.columns[column] = e.columns[column][:0]
	return err
}

// close writes the library's footer without its page index. That index gives a column without bounds
// the empty string as each page's maximum, so a reader that trusts it would skip matching rows.
func (e *parquetEncoder) close() error {
	if err := e.writer.Flush(); err != nil {
		return err
	}
	if err := e.buffer.Flush(); err != nil {
		return err
	}
	e.buffer.Reset(io.Discard)
	if err := e.writer.Close(); err != nil {
		return err
	}
	metadata := e.writer.File().Metadata()
	for _, group := range metadata.RowGroups {
		for i := range group.Columns {
			chunk := &group.Columns[i]
			chunk.ColumnIndexOffset, chunk.ColumnIndexLength = 0, 0
			chunk.OffsetIndexOffset, chunk.OffsetIndexLength = 0, 0
		}
	}
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), metadata)
	if err != nil {
		return err
	}
	footer = binary.LittleEndian.AppendUint32(footer, uint32(len(footer)))
	_, err = e.out.Write(append(footer, "PAR1"...))
	return err
}
