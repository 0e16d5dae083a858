package export

import (
	"bufio"
	"encoding/binary"
	"io"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/snappy"
	"github.com/parquet-go/parquet-go/encoding/thrift"

	"github.com/strandline/strandline/internal/service/exportsource"
)

const (
	// rowGroupBytes bounds the compressed pages that are held in memory.
	rowGroupBytes = 16 << 20
	// pageBytes ends a page of payloads after each batch, so that the library's copies of it stay in a core's cache.
	pageBytes = batchBytes / 2
	// writeBytes is the size of the blocks that hold a row group. They are written without another copy.
	writeBytes = 256 << 10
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

// fastSnappy writes standard Snappy blocks with a faster search than the library's default.
type fastSnappy struct{ snappy.Codec }

func (*fastSnappy) Encode(dst, src []byte) ([]byte, error) {
	return s2.EncodeSnappy(dst[:cap(dst)], src), nil
}

// parquetWriter is a parquet.GenericWriter of either schema.
type parquetWriter interface {
	ColumnWriters() []*parquet.ColumnWriter
	Size() int64
	Flush() error
	Close() error
	File() parquet.FileView
}

// parquetEncoder writes whole columns, which needs no reflection and no allocation per row.
type parquetEncoder struct {
	out        io.Writer
	buffer     *bufio.Writer // between writer and out
	writer     parquetWriter
	ofTopic    bool
	groupStart int64 // the file's size before the open row group

	columns [columnCount][]parquet.Value
	text    []byte // the bytes of this batch's strings
}

func newParquetEncoder(out io.Writer, ofTopic bool) *parquetEncoder {
	options := []parquet.WriterOption{
		parquet.Compression(&fastSnappy{}), parquet.DataPageVersion(1), parquet.DataPageStatistics(false),
		parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain), parquet.WriteBufferSize(0),
		parquet.PageBufferSize(pageBytes), parquet.ColumnPageBuffers(parquet.NewChunkBufferPool(writeBytes)),
	}
	// The bounds of these columns would copy values of any size into the footer.
	for _, column := range []string{"payload", "key", "headers.list.element.key", "headers.list.element.value"} {
		options = append(options, parquet.SkipPageBounds(strings.Split(column, ".")...))
	}
	e := &parquetEncoder{out: out, buffer: bufio.NewWriter(out), ofTopic: ofTopic}
	if ofTopic {
		e.writer = parquet.NewGenericWriter[topicSchema](e.buffer, options...)
	} else {
		e.writer = parquet.NewGenericWriter[streamSchema](e.buffer, options...)
	}
	return e
}

func (e *parquetEncoder) encode(rows []exportsource.Row) error {
	e.text = e.text[:0]
	var stream parquet.Value
	for i := range rows {
		row := &rows[i]
		if i == 0 || row.Stream != rows[i-1].Stream {
			stream = e.textValue(row.Stream)
		}
		e.put(streamColumn, stream)
		e.text = appendPosition(e.text, row.Pos)
		e.put(positionColumn, parquet.ByteArrayValue(e.text[len(e.text)-len(zeroPosition):]))
		e.put(timeColumn, parquet.Int64Value(time.Unix(0, row.Time).UnixMicro()))
		e.putNullable(payloadColumn, row.Payload, 0, 0)
		if e.ofTopic {
			e.putRecord(row)
		}
	}
	return e.writeColumns()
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

// putNullable adds a value, which has the definition level nullLevel if it is nil.
func (e *parquetEncoder) putNullable(column int, value []byte, repetition, nullLevel int) {
	if value == nil {
		e.put(column, parquet.NullValue().Level(repetition, nullLevel, column))
		return
	}
	e.put(column, parquet.ByteArrayValue(value).Level(repetition, nullLevel+1, column))
}

func (e *parquetEncoder) putRecord(row *exportsource.Row) {
	e.put(partitionColumn, parquet.Int32Value(row.Partition))
	e.put(offsetColumn, parquet.Int64Value(row.Offset))
	e.putNullable(keyColumn, row.Key, 0, 0)
	if len(row.Headers) == 0 {
		e.put(headerKeyColumn, parquet.NullValue())
		e.put(headerValueColumn, parquet.NullValue())
	}
	for i, h := range row.Headers {
		repetition := min(i, 1)
		e.put(headerKeyColumn, e.textValue(h.Key).Level(repetition, 1, headerKeyColumn))
		e.putNullable(headerValueColumn, h.Value, repetition, 1)
	}
}

func (e *parquetEncoder) writeColumns() error {
	for i, column := range e.writer.ColumnWriters() {
		if _, err := column.WriteRowValues(e.columns[i]); err != nil {
			return err
		}
		e.columns[i] = e.columns[i][:0]
	}
	if e.writer.Size()-e.groupStart < rowGroupBytes {
		return nil
	}
	err := e.writer.Flush()
	e.groupStart = e.writer.Size()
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
