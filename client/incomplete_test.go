package client

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
)

// A server of 0.6.0 sends an incomplete response without an error.
func TestReadWithoutTheOwner(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		options  ReadOptions
		complete bool
		rows     int
		err      error
	}{
		"incomplete":    {rows: 1, err: ErrIncomplete},
		"complete":      {complete: true, rows: 1},
		"limit reached": {options: ReadOptions{Limit: 1}, rows: 1},
		"tail":          {options: ReadOptions{Tail: 1}, err: ErrIncomplete},
		"published":     {options: ReadOptions{Published: true}, rows: 1},
		"follow":        {options: ReadOptions{Owner: true, Follow: true, Limit: 1}, rows: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			head := map[string]string{"Strandline-Served-By": "non_owner_cold_load", "Strandline-Complete": strconv.FormatBool(tc.complete)}
			n := &hosts{}
			n.set("a", steps(t, answerWith{head: head, lines: []string{lineOf(1, 1)}}))
			got, err := collect(t.Context(), n.client(t, Config{}), tc.options, 0)
			if !errors.Is(err, tc.err) || len(got) != tc.rows {
				t.Errorf("%s: %d rows, %v", name, len(got), err)
			}
			n.done.Wait()
		})
	}
}
