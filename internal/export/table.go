package export

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/rowformat"
)

// Decoding names the kind of payload that an export turns into columns. The empty value decodes nothing.
type Decoding string

// DecodeOTLP reads payloads as OpenTelemetry log records.
const DecodeOTLP Decoding = "otlp"

// ColumnType is the type of a column that is taken from JSON.
type ColumnType string

// The column types.
const (
	StringColumn    ColumnType = "string"
	Int64Column     ColumnType = "int64"
	Float64Column   ColumnType = "float64"
	BoolColumn      ColumnType = "bool"
	TimestampColumn ColumnType = "timestamp"
)

// parseColumnType also accepts the usual other names of a type.
func parseColumnType(name string) (ColumnType, bool) {
	switch strings.ToLower(name) {
	case "string", "text", "varchar":
		return StringColumn, true
	case "int64", "int", "integer", "bigint", "long":
		return Int64Column, true
	case "float64", "float", "double":
		return Float64Column, true
	case "bool", "boolean":
		return BoolColumn, true
	case "timestamp":
		return TimestampColumn, true
	}
	return "", false
}

// MaxColumns is how many of them keep an export within its memory.
const MaxColumns = 500

// Column is one --column.
type Column struct {
	Path string     `json:"path"`
	Type ColumnType `json:"type"`
	Name string     `json:"name"`
}

func defaultColumnName(path string) string { return strings.ReplaceAll(path, ".", "_") }

// ParseColumn reads PATH:TYPE or PATH:TYPE=NAME. The path may contain colons.
func ParseColumn(text string) (Column, error) {
	colon := strings.LastIndexByte(text, ':')
	if colon <= 0 {
		return Column{}, node.Usagef("--column %q: use PATH:TYPE, such as customer.id:string", text)
	}
	path := text[:colon]
	typeName, name, named := strings.Cut(text[colon+1:], "=")
	if !named {
		name = defaultColumnName(path)
	}
	columnType, known := parseColumnType(typeName)
	if !known {
		return Column{}, node.Usagef("--column %q: the type %q is unknown; use string, int64, float64, bool or timestamp", text, typeName)
	}
	return Column{Path: path, Type: columnType, Name: name}, nil
}

// String returns the text that ParseColumn reads.
func (c Column) String() string {
	text := c.Path + ":" + string(c.Type)
	if c.Name != defaultColumnName(c.Path) {
		text += "=" + c.Name
	}
	return text
}

// As keys, these would match nothing, and the destination would keep the mistaken column.
var (
	subscript  = regexp.MustCompile(`\[[-\d*\]"']|(^|\.)\*(\.|$)`)
	paddedName = regexp.MustCompile(`(^|\.)\s|\s(\.|$)`)
	innerType  = regexp.MustCompile(`:(\w+)\s`)
)

// looksLikeList reports whether the path or the name holds parts of another column.
func (c Column) looksLikeList() bool {
	for _, match := range innerType.FindAllStringSubmatch(c.Path, -1) {
		if _, isType := parseColumnType(match[1]); isType {
			return true
		}
	}
	return strings.ContainsAny(c.Path, ",;=") || strings.ContainsAny(c.Name, ",;")
}

func (c Column) check(decode Decoding) error {
	columnType, known := parseColumnType(string(c.Type))
	root, _, nested := strings.Cut(c.Path, ".")
	inRecord := nested && slices.Contains(otlpRoots(), root)
	switch {
	case !known || columnType != c.Type:
		return node.Usagef("--column %q: use the type string, int64, float64, bool or timestamp", c)
	case !utf8.ValidString(c.Path) || !utf8.ValidString(c.Name):
		return node.Usagef("--column %q: use valid UTF-8", c)
	case slices.Contains(strings.Split(c.Path, "."), ""):
		return node.Usagef("--column %q: the path has an empty name; use a path such as customer.id", c)
	case strings.HasPrefix(c.Path, "$."):
		return node.Usagef("--column %q: write the path without \"$.\"", c)
	case c.looksLikeList():
		return node.Usagef("--column %q: pass one PATH:TYPE or PATH:TYPE=NAME, and repeat --column for each further column", c)
	case subscript.MatchString(c.Path):
		return node.Usagef("--column %q: a path cannot have subscripts or wildcards, and does not enter arrays; join the keys of objects with dots, or query the column payload", c)
	case paddedName.MatchString(c.Path):
		return node.Usagef("--column %q: remove the spaces around the names in the path", c)
	case c.Name == "" || strings.Contains(c.Name, "."):
		return node.Usagef("--column %q: put a name without dots after the equals sign", c)
	case decode == DecodeOTLP && !inRecord:
		return node.Usagef("--column %q: with --decode otlp, start the path with one of %s, as in attributes.http.route:string", c, strings.Join(otlpRoots(), ", "))
	}
	if err := rowformat.CheckPath(c.Path); err != nil {
		return node.Usagef("--column %q: %v", c, err)
	}
	return nil
}

// Table describes the columns that an export derives from payloads. It can be compared with == and
// stored as JSON. The zero value is a plain export.
type Table struct {
	Decode  Decoding   `json:"decode,omitempty"`
	Columns ColumnList `json:"columns,omitempty"`
}

// ColumnList is a JSON array of Column, in the order of the flags, or empty.
type ColumnList string

// Table returns the description of the run's columns.
func (o Options) Table() Table {
	t := Table{Decode: o.Decode}
	if len(o.Columns) > 0 {
		text, _ := json.Marshal(o.Columns) // strings cannot fail
		t.Columns = ColumnList(text)
	}
	return t
}

// list returns nil for text that Options.Table did not write.
func (l ColumnList) list() (columns []Column) {
	if json.Unmarshal([]byte(l), &columns) != nil {
		return nil
	}
	return columns
}

// String completes the phrase "an export", with the flags that select the table.
func (t Table) String() string {
	if t == (Table{}) {
		return "without --decode and --column"
	}
	text := "with"
	if t.Decode != "" {
		text += " --decode " + string(t.Decode)
	}
	for _, c := range t.Columns.list() {
		text += fmt.Sprintf(" --column %q", c)
	}
	return text
}

// checkColumns compares names without regard to case, as DuckDB and Spark do.
func (o Options) checkColumns() error {
	// A --prefix can gain the columns of Kafka records in a later run, so their names are always taken.
	taken := []string{"stream", "position", "time", "payload", "payload_base64", "partition", "offset", "key", "key_base64", "headers", errorName}
	switch o.PartitionBy {
	case ByDay:
		taken = append(taken, string(ByDay))
	case ByHour:
		taken = append(taken, string(ByDay), string(ByHour))
	}
	for _, f := range (Table{Decode: o.Decode}).fields() {
		taken = append(taken, f.name)
	}
	for _, c := range o.Columns {
		if err := c.check(o.Decode); err != nil {
			return err
		}
		if i := slices.IndexFunc(taken, func(name string) bool { return strings.EqualFold(name, c.Name) }); i >= 0 {
			renamed := Column{Path: c.Path, Type: c.Type, Name: "json_" + c.Name}
			return node.Usagef("--column %q: the export already has a column %q; give this one another name, as in --column %q", c, taken[i], renamed)
		}
		taken = append(taken, c.Name)
	}
	return nil
}

// errorName is the column that explains why a row did not decode or fit.
const errorName = "error"

// field is a column that is derived from the payload. All of them can be null.
type field struct {
	name string
	kind ColumnType
	// repeats marks strings with few distinct values.
	repeats bool
}

// fields returns the derived columns in the order of the file. The last one is errorName.
func (t Table) fields() (fields []field) {
	if t == (Table{}) {
		return nil
	}
	if t.Decode == DecodeOTLP {
		fields = otlpFields()
	}
	columns := t.Columns.list()
	for _, c := range columns {
		fields = append(fields, field{name: c.Name, kind: c.Type})
	}
	// The errors of more columns combine to so many texts that their dictionary would have no bound.
	const fewColumns = 8
	return append(fields, field{name: errorName, kind: StringColumn, repeats: len(columns) <= fewColumns})
}
