package export

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/rowformat"
)

// tally is what a user should know about the derived values of some rows.
type tally struct {
	errorRows int64
	// These have one count for each --column: its values, and the times among them that lost nanoseconds.
	values, shortened []int64
}

func (t *tally) add(other tally) {
	t.errorRows += other.errorRows
	if t.values == nil {
		t.values, t.shortened = make([]int64, len(other.values)), make([]int64, len(other.values))
	}
	for i := range other.values {
		t.values[i] += other.values[i]
		t.shortened[i] += other.shortened[i]
	}
}

// warnings describes a run's rows, beyond what their error column shows.
func (t *tally) warnings(columns []Column) (messages []string) {
	for i, values := range t.values {
		if values == 0 {
			messages = append(messages, fmt.Sprintf("--column %q is null in every row of this run; check its path and type", columns[i]))
		}
		if n := t.shortened[i]; n > 0 {
			messages = append(messages, fmt.Sprintf("--column %q leaves out the nanoseconds of %d of its times, because Parquet files have microseconds; the rows still have the full values", columns[i], n))
		}
	}
	return messages
}

// jsonSource is a JSON object that columns are taken from: the payload, or a column of an OTLP record.
type jsonSource struct {
	from    int   // the OTLP column
	columns []int // for each path of the reader, its index in deriver.columns
	reader  *rowformat.FieldReader
}

// deriver computes the derived columns for one batch of rows at a time.
type deriver struct {
	format  Format
	columns []Column
	first   int // the index of columns[0] in cells
	sources []jsonSource
	otlp    *otlpDecoder // nil without --decode

	// The results. They point into the rows, and are valid until the next call of derive.
	cells []cells // in the order of Table.fields
	tally tally

	text    []byte // the bytes of values that are not in the rows
	problem []byte // the current row's error
	clock   clockText
}

func newDeriver(table Table, format Format) *deriver {
	d := &deriver{format: format, columns: table.Columns.list()}
	for _, f := range table.fields() {
		d.cells = append(d.cells, newCells(f, format))
	}
	d.first = len(d.cells) - len(d.columns) - 1
	d.tally = tally{values: make([]int64, len(d.columns)), shortened: make([]int64, len(d.columns))}
	if table.Decode == "" {
		d.addSource("", 0)
		return d
	}
	d.otlp = newOTLPDecoder()
	for from, f := range otlpFields() {
		d.addSource(f.name+".", from)
	}
	return d
}

// addSource assigns the columns whose path has a prefix, if there are any.
func (d *deriver) addSource(prefix string, from int) {
	source := jsonSource{from: from}
	var paths []string
	for i, c := range d.columns {
		if path, found := strings.CutPrefix(c.Path, prefix); found {
			paths, source.columns = append(paths, path), append(source.columns, i)
		}
	}
	if len(paths) > 0 {
		source.reader = rowformat.NewFieldReader(paths)
		d.sources = append(d.sources, source)
	}
}

// derive also removes the payload of each row that the columns of --decode hold completely.
func (d *deriver) derive(rows []exportsource.Row) {
	d.text, d.tally.errorRows = d.text[:0], 0
	clear(d.tally.values)
	clear(d.tally.shortened)
	for column := range d.cells {
		d.cells[column].reset(len(rows))
	}
	for i := range rows {
		row := &rows[i]
		if row.Payload == nil { // a tombstone has no fields, which is no error
			continue
		}
		d.problem = d.problem[:0]
		if d.otlp != nil {
			d.deriveOTLP(i, row.Payload)
		} else if !d.takeColumns(i, &d.sources[0], row.Payload, row.InTopic) {
			d.addProblem(rowformat.WhyNoObject(row.Payload).Error())
		}
		if len(d.problem) > 0 {
			d.tally.errorRows++
			d.cells[len(d.cells)-1].setText(i, d.keep(append(d.text, d.problem...)))
		} else if d.otlp != nil {
			row.Payload = nil
		}
	}
}

// maxProblemBytes ends the list of a row's problems, which could otherwise be far longer than the row.
const maxProblemBytes = 1 << 10

func (d *deriver) addProblem(texts ...string) {
	const more = "; and more"
	if len(d.problem) >= maxProblemBytes {
		d.problem = append(bytes.TrimSuffix(d.problem, []byte(more)), more...)
		return
	}
	if len(d.problem) > 0 {
		d.problem = append(d.problem, "; "...)
	}
	for _, text := range texts {
		d.problem = append(d.problem, text...)
	}
}

func (d *deriver) addColumnProblem(column int, text string) {
	d.addProblem(d.columns[column].Path, ": ", text)
}

// takeColumns reports whether the text is a JSON object.
func (d *deriver) takeColumns(row int, source *jsonSource, text []byte, inTopic bool) bool {
	if !source.reader.Read(text, inTopic) {
		return false
	}
	for path, column := range source.columns {
		found, err := source.reader.Field(path)
		if err != nil {
			d.addColumnProblem(column, err.Error())
			continue
		}
		if found == nil {
			continue
		}
		if err := d.putField(column, row, found); err != nil {
			d.addColumnProblem(column, err.Error())
			continue
		}
		d.tally.values[column]++
	}
	return true
}

func (d *deriver) putField(column, row int, found rowformat.Field) error {
	c := &d.cells[d.first+column]
	switch d.columns[column].Type {
	case StringColumn:
		text, err := found.Text(&d.text)
		if err != nil {
			return err
		}
		c.setText(row, text)
	case TimestampColumn:
		t, err := found.Time()
		if err != nil {
			return err
		}
		if d.format == Parquet && t.Nanosecond()%int(time.Microsecond) != 0 {
			d.tally.shortened[column]++
		}
		d.setTime(c, row, t)
	default:
		n, err := numberOf(found, c.kind)
		if err != nil {
			return err
		}
		c.setNumber(row, n)
	}
	return nil
}

// numberOf returns a value in the form of cells.numbers.
func numberOf(found rowformat.Field, kind ColumnType) (int64, error) {
	switch kind {
	case Float64Column:
		number, err := found.Float64()
		return int64(math.Float64bits(number)), err
	case BoolColumn:
		truth, err := found.Bool()
		if truth {
			return 1, err
		}
		return 0, err
	default:
		return found.Int64()
	}
}

// keep takes d.text with something appended, and returns that part.
func (d *deriver) keep(extended []byte) []byte {
	start := len(d.text)
	d.text = extended
	return extended[start:]
}

// setTime gives a time the form of the column time in the same format.
func (d *deriver) setTime(c *cells, row int, t time.Time) {
	if c.kind == Int64Column {
		c.setNumber(row, t.UnixMicro())
	} else {
		c.setText(row, d.keep(d.clock.append(d.text, t)))
	}
}
