package cli

import (
	"errors"
	"regexp"
	"strings"
	"unicode/utf8"
)

const (
	tableBars = "|│┃║"
	saveAsCSV = "save the column as CSV"
	// wrapWidth is where sqlite3 continues a value on the next line.
	wrapWidth = 60
)

var (
	tableRule   = regexp.MustCompile(`^[-+=|: \x{2500}-\x{257f}]{3,}$`)
	tableFooter = regexp.MustCompile(`^(\(\d+ rows?( affected)?\)|\d+ rows? (in set|selected).*)$`)
	boxFooter   = regexp.MustCompile(`^\d+ rows?( +1 column)?$`)
	// strayTableLine is a row without a header above it, or of the vertical output of sqlite3 or mysql.
	strayTableLine = regexp.MustCompile(`^([\x{2500}-\x{257f}]|\|.*\|$|[\w.]+ = |\*+ \d+\. row \*+$)`)
)

// printedTable follows a table that a query tool has printed, such as psql, mysql, sqlite3 or DuckDB.
type printedTable struct {
	begun    bool // its header has passed
	bordered bool // its rows are between bars
	wide     bool // it has several columns
	hasTypes bool // the next line belongs to the header
	ended    bool // a border has followed its rows
}

// skip reports whether a line is the header, a rule or the footer. rest has the lines after it.
func (t *printedTable) skip(line, rest string, afterValues bool) bool {
	trimmed := trimBlank(line)
	switch {
	case t.hasTypes:
		t.hasTypes = false
		return true
	case isTableRule(trimmed) && t.begun:
		isBottomBorder := t.bordered && afterValues && !startsWithBar(trimmed)
		t.ended = t.ended || isBottomBorder
		return true
	case isTableRule(trimmed):
		return strings.HasPrefix(trimmed, "+-") || strings.ContainsAny(trimmed, "┌╭┏╔")
	case t.begun || afterValues || trimmed == "":
		cell := withoutBars(trimmed)
		isCount, isEmpty := t.ended && boxFooter.MatchString(cell), t.bordered && cell == "0 rows"
		return isCount || isEmpty || tableFooter.MatchString(trimmed)
	}
	next, rest, _ := strings.Cut(rest, "\n")
	third, _, _ := strings.Cut(rest, "\n")
	next, bordered := trimBlank(next), startsWithBar(trimmed)
	t.hasTypes = bordered && startsWithBar(next) && strings.HasPrefix(trimBlank(third), "├")
	// A line of dashes can also be an empty cell, and then follows a value.
	isPadded := bordered || strings.HasPrefix(line, " ")
	mayBeHeader := isPadded || columnName.MatchString(trimmed)
	isUnderlined := mayBeHeader && isTableRule(next)
	t.begun = t.hasTypes || isUnderlined
	t.bordered, t.wide = t.begun && bordered, t.begun && strings.ContainsAny(withoutBars(trimmed), tableBars+"┆")
	return t.begun
}

// cell returns the value of a row, unless the tool has omitted, shortened or wrapped something.
func (t *printedTable) cell(line string) (string, error) {
	cell := withoutBars(trimBlank(line))
	isShortened := cell == "·" || strings.HasSuffix(cell, "…") || strings.HasSuffix(cell, "...")
	switch {
	case cell == "":
		return "", nil
	case t.wide || strings.Contains(cell, " | ") || strings.Contains(cell, "│"):
		return "", errSecondColumn
	case t.ended:
		return "", errors.New("follows the table's last rule, so the table may omit rows or wrap values; " + saveAsCSV)
	case t.bordered && isShortened:
		return "", errors.New("shows that the table omits rows or shortens a value; " + saveAsCSV)
	case t.bordered && utf8.RuneCountInString(cell) == wrapWidth:
		return "", errors.New("may be the start of a value that the table has wrapped; " + saveAsCSV)
	}
	return cell, nil
}

// isTableRule is false for a row with an empty cell.
func isTableRule(line string) bool { return tableRule.MatchString(line) && withoutBars(line) != "" }

func startsWithBar(line string) bool { return strings.IndexAny(line, tableBars) == 0 }

func withoutBars(line string) string { return trimBlank(strings.Trim(line, tableBars)) }
