package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/internal/rowformat"
)

// A list of values has one column, as a person, a spreadsheet or a query tool has saved it. What is
// certainly not a value is skipped. What may not be one is refused, because keeping it could erase
// other people's rows, and skipping it could miss a person. No error quotes a line.

// maxValueFileBytes fits the most values in UTF-16, with their line ends.
const maxValueFileBytes = 2 * (rowformat.MaxMatchBytes + 2*rowformat.MaxMatchValues)

var (
	// roundedNumber is how a spreadsheet saves a long ID. The rounded number may be someone else's.
	roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?[eE]\+\d+$`)
	positionForm  = regexp.MustCompile(`^[\d.:et]*\d$`)
	// columnName is made of the words with which columns of people are usually headed.
	columnName = regexp.MustCompile(`(?i)^(?:[ _.|?-]*(?:account|address|client|column|contact|customer|display|e|email|first|full|guid|id|identifier|ip|` +
		`key|last|login|mail|member|mobile|name|no|number|offset|person|phone|position|subject|tel|telephone|text|user|uuid|value)s?)+[?:]?$`)
	identifier = regexp.MustCompile(`^[\pL_][\pL_.-]*$`)

	errSecondColumn = errors.New("has a second column; save only the column with the values, and put a value with a comma, a semicolon or a tab in double quotes")
	errHeader       = errors.New("looks like the name of a column; remove it, or give it on the command line if it is a value")
)

// valueFile is the values of a file, each with the number of its line.
type valueFile struct {
	values []string
	lines  []int32
}

// listReader reads the file of one flag.
type listReader struct {
	valueFile
	flag string // where, contains, key or position
	path string // of where

	table     printedTable
	column    int // of the earlier values
	hasHeader bool
}

func readValueFile(data []byte, flag, path string) (valueFile, error) {
	if len(data) > maxValueFileBytes {
		return valueFile{}, fmt.Errorf("one request can match %d MiB of values; split the file", rowformat.MaxMatchBytes>>20)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return valueFile{}, err
	}
	most := min(strings.Count(text, "\n")+1, rowformat.MaxMatchValues)
	l := listReader{flag: flag, path: path, valueFile: valueFile{make([]string, 0, most), make([]int32, 0, most)}}
	for number := int32(1); text != ""; number++ {
		var line string
		line, text, _ = strings.Cut(text, "\n")
		if l.continuesPlainList(line) {
			l.values, l.lines = append(l.values, line), append(l.lines, number)
			continue
		}
		if !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			return valueFile{}, fmt.Errorf("line %d: %w; save the file as UTF-8", number, textfile.ErrEncoding)
		}
		if l.table.skip(line, text, len(l.values) > 0) {
			l.hasHeader = l.hasHeader || l.table.begun
			continue
		}
		if err := l.add(line, number); err != nil {
			return valueFile{}, fmt.Errorf("line %d %w", number, err)
		}
	}
	if len(l.values) == 0 {
		return valueFile{}, errors.New("it has no values; write one per line")
	}
	if l.firstLooksLikeHeader() {
		return valueFile{}, fmt.Errorf("line %d %w", l.lines[0], errHeader)
	}
	return l.valueFile, nil
}

// continuesPlainList spares a long list the checks of each line, which take longer than the search.
func (l *listReader) continuesPlainList(line string) bool {
	hasRoom := 0 < len(l.values) && len(l.values) < rowformat.MaxMatchValues
	return hasRoom && l.column == 0 && !l.table.begun && l.flag != "position" && isAddressOrID(line)
}

// isAddressOrID accepts only what can be neither a header, a part of a table, nor several cells.
func isAddressOrID(line string) bool {
	hasDigitOrAt := false
	for _, c := range []byte(line) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', c == '.', c == '-', c == '_':
		case '0' <= c && c <= '9', c == '@':
			hasDigitOrAt = true
		default:
			return false
		}
	}
	return hasDigitOrAt
}

func (l *listReader) add(line string, number int32) error {
	value, err := l.onlyCell(line)
	if err != nil {
		return err
	}
	isFirst := len(l.values) == 0 && !l.hasHeader
	switch {
	case value == "":
		return nil
	case isFirst && l.isOwnHeader(value):
		l.hasHeader = true
		return nil
	case isFirst && strings.Contains(value, "|") && columnName.MatchString(value):
		return errSecondColumn
	case l.flag == "contains" && columnName.MatchString(value):
		return errHeader
	case l.flag == "position" && !positionForm.MatchString(value):
		return errors.New("is not a position; use EPOCH.SEQ, a token, or PARTITION:OFFSET")
	case roundedNumber.MatchString(value):
		return errors.New("has a number that a spreadsheet has rounded; format the column as text, and enter the values again")
	case strings.ContainsFunc(value, func(r rune) bool { return r != '\t' && unicode.IsControl(r) }):
		return errors.New("has a control character; remove it, or give the value on the command line")
	case len(l.values) == rowformat.MaxMatchValues:
		return fmt.Errorf("exceeds the %d values that one request can match; split the file", rowformat.MaxMatchValues)
	}
	l.values, l.lines = append(l.values, value), append(l.lines, number)
	return nil
}

// isOwnHeader reports whether a text names what the flag matches. Another header of --where or --key
// matches no row, and is reported as such.
func (l *listReader) isOwnHeader(text string) bool {
	switch l.flag {
	case "where":
		return strings.EqualFold(text, l.path) || strings.EqualFold(text, l.path[strings.LastIndexByte(l.path, '.')+1:])
	case "key":
		return strings.EqualFold(text, "key")
	}
	return l.flag == "position" && columnName.MatchString(text)
}

// firstLooksLikeHeader finds a word above numbers or addresses. As a text, it could match anybody's rows.
func (l *listReader) firstLooksLikeHeader() bool {
	mayHaveHeader := l.flag == "contains" && !l.hasHeader && len(l.values) > 1
	if !mayHaveHeader || !identifier.MatchString(l.values[0]) {
		return false
	}
	return !slices.ContainsFunc(l.values[1:], func(value string) bool { return !strings.ContainsAny(value, "@0123456789") })
}

// onlyCell returns the one cell of a line that is not empty, if it has any.
func (l *listReader) onlyCell(line string) (value string, _ error) {
	if l.table.begun {
		return l.table.cell(line)
	}
	if strayTableLine.MatchString(trimBlank(line)) {
		return "", errors.New("looks like a part of a table that cannot be read; " + saveAsCSV + ", or put the line in double quotes if it is a value")
	}
	if trimmed := trimBlank(line); strings.HasPrefix(trimmed, "{") && json.Valid([]byte(trimmed)) { // as the keys of Kafka Connect are
		return trimmed, nil
	}
	for column, cell := range splitCells(line) {
		text, err := unquoteCell(trimBlank(cell))
		if err != nil {
			return "", err
		}
		if text == "" {
			continue
		}
		inOtherColumn := len(l.values) > 0 && column != l.column
		if value != "" || inOtherColumn || strings.Contains(text, " | ") {
			return "", errSecondColumn
		}
		value, l.column = text, column
	}
	return value, nil
}

// splitCells keeps the quotes. Unlike encoding/csv, it needs no choice of one separator.
func splitCells(line string) (cells []string) {
	start, inQuotes := 0, false
	for i := range len(line) {
		if line[i] == '"' {
			inQuotes = !inQuotes
		}
		if !inQuotes && strings.IndexByte(",;\t", line[i]) >= 0 {
			cells, start = append(cells, line[start:i]), i+1
		}
	}
	return append(cells, line[start:])
}

// unquoteCell removes the quotes of CSV, JSON or SQL, and those of a spreadsheet's ="0042".
func unquoteCell(cell string) (text string, _ error) {
	if strings.HasPrefix(cell, `="`) {
		cell = cell[len("="):]
	}
	if cell == "" || cell[0] != '"' && cell[0] != '\'' {
		return cell, nil
	}
	quote := cell[:1]
	inner, closed := strings.CutSuffix(cell[1:], quote)
	if !closed {
		return "", errors.New("starts a quotation that it does not end; write each value on one line, and put one that starts with an apostrophe in double quotes")
	}
	hasJSONEscapes := strings.Contains(inner, `\`) && json.Unmarshal([]byte(cell), &text) == nil
	if !hasJSONEscapes {
		return strings.ReplaceAll(inner, quote+quote, quote), nil
	}
	if strings.ContainsFunc(text, unicode.IsControl) {
		return "", errors.New("has a backslash in quotes, which may be an escape; remove the quotes, or give the value on the command line")
	}
	return text, nil
}

// trimBlank also removes the invisible characters that come with text from a web page.
func trimBlank(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}
