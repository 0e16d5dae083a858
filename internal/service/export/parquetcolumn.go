package export

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// snappyBlockBytes are compressed at a time, as in Snappy's reference encoder.
const snappyBlockBytes = 64 << 10

// column builds one column's pages. It compresses values as they arrive, whereas the library's
// column writer holds four copies of each, which exceeds the memory budget for large rows.
type column struct {
	leaf parquet.LeafColumn

	// The open page.
	repetitions, definitions []byte
	plain                    []byte   // values that are not compressed yet
	blocks                   [][]byte // the other values
	rawBytes                 int      // of blocks, before compression

	// The open row group.
	pages    [][]byte // headers and blocks
	metadata format.ColumnMetaData

	scratch []byte
}

func (c *column) putInt32(n int32) { c.plain = binary.LittleEndian.AppendUint32(c.plain, uint32(n)) }

func (c *column) putInt64(n int64) { c.plain = binary.LittleEndian.AppendUint64(c.plain, uint64(n)) }

func (c *column) putBytes(value []byte) {
	c.putInt32(int32(len(value)))
	for len(c.plain)+len(value) > snappyBlockBytes {
		n := max(0, snappyBlockBytes-len(c.plain))
		c.plain, value = append(c.plain, value[:n]...), value[n:]
		c.endBlock()
	}
	c.plain = append(c.plain, value...)
}

// putNullable adds a value or, for nil, a null at the innermost level.
func (c *column) putNullable(value []byte) {
	level := byte(c.leaf.MaxDefinitionLevel)
	if value == nil {
		level--
	} else {
		c.putBytes(value)
	}
	c.definitions = append(c.definitions, level)
}

func (c *column) putEmptyList() {
	c.repetitions, c.definitions = append(c.repetitions, 0), append(c.definitions, 0)
}

func (c *column) putListElement(index int, value []byte) {
	c.repetitions = append(c.repetitions, byte(min(index, 1)))
	c.putNullable(value)
}

func (c *column) setBounds(least, most parquet.Value) {
	c.metadata.Statistics.MinValue, c.metadata.Statistics.MaxValue = least.Bytes(), most.Bytes()
}

// compress returns a Snappy block without its leading length. Such blocks can be concatenated.
func (c *column) compress(raw []byte) []byte {
	c.rawBytes += len(raw)
	c.scratch = s2.EncodeSnappy(c.scratch[:cap(c.scratch)], raw)
	_, lengthBytes := binary.Uvarint(c.scratch)
	return bytes.Clone(c.scratch[lengthBytes:])
}

func (c *column) endBlock() {
	c.blocks, c.plain = append(c.blocks, c.compress(c.plain)), c.plain[:0]
}

func appendLevels(b, levels []byte, maxLevel int) ([]byte, error) {
	if maxLevel == 0 {
		return b, nil
	}
	encoding := rle.Encoding{BitWidth: bits.Len(uint(maxLevel))}
	encoded, err := encoding.EncodeLevels(nil, levels)
	return append(binary.LittleEndian.AppendUint32(b, uint32(len(encoded))), encoded...), err
}

// endDataPage adds the values of some whole rows to the row group, as a version 1 page.
func (c *column) endDataPage(rows int, encoding format.Encoding) error {
	levels, err := appendLevels(nil, c.repetitions, c.leaf.MaxRepetitionLevel)
	if err != nil {
		return err
	}
	levels, err = appendLevels(levels, c.definitions, c.leaf.MaxDefinitionLevel)
	if err != nil {
		return err
	}
	c.blocks = slices.Insert(c.blocks, 0, c.compress(levels))
	values := max(rows, len(c.repetitions))
	nulls := int64(len(c.definitions) - bytes.Count(c.definitions, []byte{byte(c.leaf.MaxDefinitionLevel)}))
	c.repetitions, c.definitions = c.repetitions[:0], c.definitions[:0]
	c.metadata.NumValues += int64(values)
	c.metadata.Statistics.NullCount += nulls
	return c.endPage(len(c.pages), format.PageHeader{Type: format.DataPage, DataPageHeader: thrift.New(format.DataPageHeader{
		NumValues: int32(values), Encoding: encoding, Statistics: format.Statistics{NullCount: nulls},
		DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
	})})
}

// addDictionary puts a dictionary page before the row group's data pages, which must all have ended.
func (c *column) addDictionary(values []string) error {
	for _, value := range values {
		c.putBytes([]byte(value))
	}
	dataBytes := c.metadata.TotalCompressedSize
	header := format.DictionaryPageHeader{NumValues: int32(len(values)), Encoding: format.Plain}
	err := c.endPage(0, format.PageHeader{Type: format.DictionaryPage, DictionaryPageHeader: thrift.New(header)})
	c.metadata.DataPageOffset = c.metadata.TotalCompressedSize - dataBytes
	return err
}

// endPage completes the open page and inserts it at an index of c.pages.
func (c *column) endPage(index int, header format.PageHeader) error {
	c.endBlock()
	page := slices.Insert(c.blocks, 0, binary.AppendUvarint(nil, uint64(c.rawBytes)))
	header.UncompressedPageSize = int32(c.rawBytes)
	for _, block := range page {
		header.CompressedPageSize += int32(len(block))
		header.CRC = int32(crc32.Update(uint32(header.CRC), crc32.IEEETable, block))
	}
	encoded, err := thrift.Marshal(new(thrift.CompactProtocol), &header)
	if err != nil {
		return err
	}
	c.metadata.TotalUncompressedSize += int64(len(encoded)) + int64(header.UncompressedPageSize)
	c.metadata.TotalCompressedSize += int64(len(encoded)) + int64(header.CompressedPageSize)
	page = slices.Insert(page, 0, encoded)
	c.pages = slices.Insert(c.pages, index, page...)
	clear(page)
	c.blocks, c.rawBytes = page[:0], 0
	return nil
}

// endChunk returns the row group's pages, and their description if they are written at an offset.
func (c *column) endChunk(offset int64) ([][]byte, format.ColumnMetaData) {
	pages, m := c.pages, c.metadata
	c.pages, c.metadata = nil, format.ColumnMetaData{}
	m.Type, m.PathInSchema, m.Codec = *c.leaf.Node.Type().PhysicalType(), c.leaf.Path, format.Snappy
	m.Encoding = []format.Encoding{format.Plain, format.RLE}
	if hasDictionary := m.DataPageOffset > 0; hasDictionary {
		m.DictionaryPageOffset, m.Encoding = offset, append(m.Encoding, format.RLEDictionary)
	}
	m.DataPageOffset += offset
	return pages, m
}
