package export

import (
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"
)

// cells holds one derived column of a batch, for either format.
type cells struct {
	kind    ColumnType // a timestamp is an integer for Parquet, and a string for NDJSON
	present []bool     // false is null
	empty   bool       // all are null

	// A column uses one of these. An entry is meaningless unless it is present.
	texts   [][]byte
	numbers []int64 // a float is its bits, and true is 1
}

func newCells(f field, format Format) cells {
	switch {
	case f.kind != TimestampColumn:
		return cells{kind: f.kind}
	case format == Parquet:
		return cells{kind: Int64Column}
	}
	return cells{kind: StringColumn}
}

// reset makes the column null in a number of rows.
func (c *cells) reset(rows int) {
	c.present, c.empty = slices.Grow(c.present[:0], rows)[:rows], true
	clear(c.present)
	if c.kind == StringColumn {
		c.texts = slices.Grow(c.texts[:0], rows)[:rows]
	} else {
		c.numbers = slices.Grow(c.numbers[:0], rows)[:rows]
	}
}

func (c *cells) setText(row int, text []byte) {
	c.texts[row], c.present[row], c.empty = text, true, false
}

func (c *cells) setNumber(row int, n int64) {
	c.numbers[row], c.present[row], c.empty = n, true, false
}

// text returns nil for null.
func (c *cells) text(row int) []byte {
	if !c.present[row] {
		return nil
	}
	return c.texts[row]
}

func (c *cells) float(row int) float64 { return math.Float64frombits(uint64(c.numbers[row])) }

// parquetValues reuses the space of values.
func (c *cells) parquetValues(values []parquet.Value) []parquet.Value {
	values = slices.Grow(values[:0], len(c.present))[:len(c.present)]
	clear(values) // the zero value is null
	if c.empty {
		return values
	}
	var v parquet.Value
	previous := -1
	for row, present := range c.present {
		if !present {
			continue
		}
		if previous < 0 || !c.same(previous, row) { // making a value takes longer than copying one
			v, previous = c.parquetValue(row), row
		}
		values[row] = v
	}
	return values
}

// same compares strings by their address, which finds those of a resource or a scope.
func (c *cells) same(a, b int) bool {
	if c.kind != StringColumn {
		return c.numbers[a] == c.numbers[b]
	}
	x, y := c.texts[a], c.texts[b]
	return len(x) == len(y) && (len(x) == 0 || &x[0] == &y[0])
}

func (c *cells) parquetValue(row int) parquet.Value {
	switch c.kind {
	case StringColumn:
		return parquet.ByteArrayValue(c.texts[row]).Level(0, 1, 0)
	case Float64Column:
		return parquet.DoubleValue(c.float(row)).Level(0, 1, 0)
	case BoolColumn:
		return parquet.BooleanValue(c.numbers[row] != 0).Level(0, 1, 0)
	default:
		return parquet.Int64Value(c.numbers[row]).Level(0, 1, 0)
	}
}
