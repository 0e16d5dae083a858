package export

import (
	"encoding/json"
	"slices"

	"github.com/strandline/strandline/internal/export/exportsource"
)

// partialCommit is a commit of which only some files were published. The rows that its cursor
// includes are exported, except those of the lost folders.
type partialCommit struct {
	Cursor json.RawMessage `json:"cursor"`
	Lost   []string        `json:"lost"`
}

// decodeCursor returns the zero cursor for empty text.
func (l *ledger) decodeCursor(text json.RawMessage) (*exportsource.Cursor, error) {
	c := &exportsource.Cursor{}
	if len(text) == 0 {
		return c, nil
	}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, damaged(l.checkpointName(), "has an invalid cursor: "+err.Error())
	}
	return c, nil
}

// rewind returns the cursor of a partial commit with the positions of the confirmed one, so that the next read finds the lost rows.
func (l *ledger) rewind(committed json.RawMessage) (json.RawMessage, error) {
	c, err := l.decodeCursor(committed)
	if err != nil {
		return nil, err
	}
	confirmed, err := l.decodeCursor(l.state.Cursor)
	if err != nil {
		return nil, err
	}
	c.Rewind(confirmed)
	return json.Marshal(c)
}

// repeatFilter recognises the rows that a read delivers again because of a partial commit.
type repeatFilter struct {
	cursor *exportsource.Cursor
	lost   map[string]bool // by folder
}

func (f repeatFilter) isExported(row *exportsource.Row, by Partitioning) bool {
	return f.cursor.Includes(row) && !f.lost[by.folder(by.periodOf(row.Time))]
}

// repeatFilters also drops the partial commits that the confirmed cursor has passed.
func (l *ledger) repeatFilters(confirmed *exportsource.Cursor) (filters []repeatFilter, _ error) {
	var needed []partialCommit
	for _, partial := range l.state.Partial {
		cursor, err := l.decodeCursor(partial.Cursor)
		if err != nil {
			return nil, err
		}
		if confirmed.Passed(cursor) {
			continue
		}
		lost := map[string]bool{}
		for _, folder := range partial.Lost {
			lost[folder] = true
		}
		needed, filters = append(needed, partial), append(filters, repeatFilter{cursor, lost})
	}
	l.state.Partial = slices.Clip(needed)
	return filters, nil
}
