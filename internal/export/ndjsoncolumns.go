package export

import (
	"math"
	"strconv"
)

// ndjsonColumn is a derived column whose values differ within a batch.
type ndjsonColumn struct {
	*cells
	before []byte // the text since the previous such column, up to this one's colon
}

// planColumns encodes only once the columns that are the same in all rows, as most of an OTLP record's are.
// It returns the text after the last of the others.
func (e *ndjsonEncoder) planColumns(derived []cells) (end []byte) {
	e.varying, e.constants = e.varying[:0], e.constants[:0]
	start := 0
	for i := range derived {
		c := &derived[i]
		e.constants = append(e.constants, e.names[i]...)
		switch {
		case c.empty:
			e.constants = append(e.constants, "null"...)
		case c.isOneShortText():
			e.constants = append(appendEscaped(append(e.constants, '"'), c.texts[0]), '"')
		default:
			e.varying, start = append(e.varying, ndjsonColumn{c, e.constants[start:]}), len(e.constants)
		}
	}
	e.constants = append(e.constants, "}\n"...)
	return e.constants[start:]
}

func (c *cells) isOneShortText() bool {
	if c.kind != StringColumn {
		return false
	}
	for row, present := range c.present {
		if !present || !c.same(0, row) {
			return false
		}
	}
	return len(c.texts[0]) <= pieceBytes
}

func (e *ndjsonEncoder) putCell(c *ndjsonColumn, row int) {
	e.buffer = append(e.buffer, c.before...)
	switch {
	case !c.present[row]:
		e.put("null")
	case c.kind == StringColumn:
		e.putString(c.texts[row], appendEscaped)
	case c.kind == Float64Column:
		e.buffer = appendFloat(e.buffer, c.float(row))
	case c.kind == BoolColumn:
		e.buffer = strconv.AppendBool(e.buffer, c.numbers[row] != 0)
	default:
		e.buffer = strconv.AppendInt(e.buffer, c.numbers[row], 10)
	}
}

// appendFloat always writes a point or an exponent, so that no reader infers a column of integers.
func appendFloat(b []byte, number float64) []byte {
	switch magnitude := math.Abs(number); {
	case magnitude >= 1e21 || magnitude != 0 && magnitude < 1e-6:
		return strconv.AppendFloat(b, number, 'e', -1, 64)
	case number == math.Trunc(number):
		return strconv.AppendFloat(b, number, 'f', 1, 64)
	}
	return strconv.AppendFloat(b, number, 'f', -1, 64)
}
