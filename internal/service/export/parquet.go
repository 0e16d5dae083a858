package export

import (
	"bufio"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/strandline/strandline/internal/service/exportsource"
)

// rowGroupBytes bounds the compressed pages that are held in memory.
const rowGroupBytes = 12 << 20

const parquetMagic = "PAR1"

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
)

// rowGroup describes the rows that are not written yet.
type rowGroup struct {
	rows    int64
	streams []string // the dictionary
	indexes map[string]int32
	// Only positions and numbers are set. Bounds of other values could be of any size.
	least, most exportsource.Row
}

func (g *rowGroup) add(row *exportsource.Row) {
	least, most := &g.least, &g.most
	if g.rows == 0 {
		*least = exportsource.Row{Pos: row.Pos, Time: row.Time, Partition: row.Partition, Offset: row.Offset}
		*most, g.indexes = *least, map[string]int32{}
	}
	g.rows++
	if most.Pos.Less(row.Pos) {
		most.Pos = row.Pos
	} else if row.Pos.Less(least.Pos) {
		least.Pos = row.Pos
	}
	least.Time, most.Time = min(least.Time, row.Time), max(most.Time, row.Time)
	least.Offset, most.Offset = min(least.Offset, row.Offset), max(most.Offset, row.Offset)
	least.Partition, most.Partition = min(least.Partition, row.Partition), max(most.Partition, row.Partition)
}

func (g *rowGroup) indexOf(stream string) int32 {
	index, known := g.indexes[stream]
	if !known {
		index = int32(len(g.streams))
		g.indexes[stream], g.streams = index, append(g.streams, validText(stream))
	}
	return index
}

// validText replaces invalid UTF-8, for which readers would reject the whole file.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func microseconds(nanos int64) int64 { return time.Unix(0, nanos).UnixMicro() }

// parquetEncoder writes one page per column and batch.
type parquetEncoder struct {
	out     *bufio.Writer
	size    int64
	schema  *parquet.Schema
	ofTopic bool

	columns []column
	indexes []int32 // of this batch's streams
	group   rowGroup
	written []format.RowGroup
}

func newParquetEncoder(out io.Writer, ofTopic bool) *parquetEncoder {
	e := &parquetEncoder{out: bufio.NewWriterSize(out, batchBytes), schema: parquet.SchemaOf(streamSchema{}), ofTopic: ofTopic}
	if ofTopic {
		e.schema = parquet.SchemaOf(topicSchema{})
	}
	for _, path := range e.schema.Columns() {
		leaf, _ := e.schema.Lookup(path...)
		e.columns = append(e.columns, column{leaf: leaf})
	}
	e.write([]byte(parquetMagic))
	return e
}

func (e *parquetEncoder) write(pieces ...[]byte) {
	for _, piece := range pieces {
		_, _ = e.out.Write(piece) // Flush returns the error
		e.size += int64(len(piece))
	}
}

func (e *parquetEncoder) encode(rows []exportsource.Row) error {
	e.indexes = e.indexes[:0]
	positions := &e.columns[positionColumn]
	var stream int32
	for i := range rows {
		row := &rows[i]
		e.group.add(row)
		if i == 0 || row.Stream != rows[i-1].Stream {
			stream = e.group.indexOf(row.Stream)
		}
		e.indexes = append(e.indexes, stream)
		positions.putInt32(int32(len(zeroPosition)))
		positions.plain = appendPosition(positions.plain, row.Pos)
		e.columns[timeColumn].putInt64(microseconds(row.Time))
		e.columns[payloadColumn].putNullable(row.Payload)
		if e.ofTopic {
			e.putRecord(row)
		}
	}
	return e.endPages(len(rows))
}

func (e *parquetEncoder) putRecord(row *exportsource.Row) {
	e.columns[partitionColumn].putInt32(row.Partition)
	e.columns[offsetColumn].putInt64(row.Offset)
	e.columns[keyColumn].putNullable(row.Key)
	keys, values := &e.columns[headerKeyColumn], &e.columns[headerValueColumn]
	if len(row.Headers) == 0 {
		keys.putEmptyList()
		values.putEmptyList()
	}
	for i, h := range row.Headers {
		keys.putListElement(i, []byte(validText(h.Key)))
		values.putListElement(i, h.Value)
	}
}

func (e *parquetEncoder) endPages(rows int) (err error) {
	streams := &e.columns[streamColumn]
	streams.plain, err = parquet.RLEDictionary.EncodeInt32(streams.plain, e.indexes)
	if err != nil {
		return err
	}
	var held int64
	for i := range e.columns {
		c, encoding := &e.columns[i], format.Plain
		if c == streams {
			encoding = format.RLEDictionary
		}
		if err := c.endDataPage(rows, encoding); err != nil {
			return err
		}
		held += c.metadata.TotalCompressedSize
	}
	if held < rowGroupBytes {
		return nil
	}
	return e.writeGroup()
}

// setBounds lets readers skip row groups.
func (e *parquetEncoder) setBounds() {
	least, most := &e.group.least, &e.group.most
	e.columns[streamColumn].setBounds(parquet.ValueOf(slices.Min(e.group.streams)), parquet.ValueOf(slices.Max(e.group.streams)))
	e.columns[positionColumn].setBounds(parquet.ByteArrayValue(appendPosition(nil, least.Pos)), parquet.ByteArrayValue(appendPosition(nil, most.Pos)))
	e.columns[timeColumn].setBounds(parquet.Int64Value(microseconds(least.Time)), parquet.Int64Value(microseconds(most.Time)))
	if e.ofTopic {
		e.columns[partitionColumn].setBounds(parquet.Int32Value(least.Partition), parquet.Int32Value(most.Partition))
		e.columns[offsetColumn].setBounds(parquet.Int64Value(least.Offset), parquet.Int64Value(most.Offset))
	}
}

func (e *parquetEncoder) writeGroup() error {
	if e.group.rows == 0 {
		return nil
	}
	e.setBounds()
	if err := e.columns[streamColumn].addDictionary(e.group.streams); err != nil {
		return err
	}
	group := format.RowGroup{NumRows: e.group.rows, FileOffset: e.size, Ordinal: int16(len(e.written))}
	for i := range e.columns {
		pages, metadata := e.columns[i].endChunk(e.size)
		e.write(pages...)
		group.Columns = append(group.Columns, format.ColumnChunk{MetaData: metadata})
		group.TotalByteSize += metadata.TotalUncompressedSize
		group.TotalCompressedSize += metadata.TotalCompressedSize
	}
	e.written, e.group = append(e.written, group), rowGroup{}
	return e.out.Flush()
}

// close adds the row groups to the library's footer for an empty file.
func (e *parquetEncoder) close() error {
	if err := e.writeGroup(); err != nil {
		return err
	}
	empty := parquet.NewWriter(io.Discard, e.schema)
	if err := empty.Close(); err != nil {
		return err
	}
	metadata := empty.File().Metadata()
	metadata.RowGroups = e.written
	for _, group := range e.written {
		metadata.NumRows += group.NumRows
	}
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), metadata)
	if err != nil {
		return err
	}
	e.write(binary.LittleEndian.AppendUint32(footer, uint32(len(footer))), []byte(parquetMagic))
	return e.out.Flush()
}
