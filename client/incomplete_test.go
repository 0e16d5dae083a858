package client

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
)

func TestReadWithoutTheOwner(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		options   ReadOptions
		published bool
		rows      int
		reports   int
		err       error
	}{
		"reported":             {rows: 1, reports: 1},
		"all published":        {published: true, rows: 1},
		"limit reached":        {options: ReadOptions{Limit: 1}, rows: 1},
		"tail":                 {options: ReadOptions{Tail: 1}, rows: 1, reports: 1},
		"owner":                {options: ReadOptions{Owner: true}, rows: 1, err: ErrIncomplete},
		"owner, tail":          {options: ReadOptions{Owner: true, Tail: 1}, err: ErrIncomplete},
		"owner, all published": {options: ReadOptions{Owner: true}, published: true, rows: 1},
		"owner, follow":        {options: ReadOptions{Owner: true, Follow: true, Limit: 1}, rows: 1, reports: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			head := map[string]string{"Strandline-Served-By": "non_owner_cold_load", "Strandline-Complete": strconv.FormatBool(tc.published)}
			n, reports := &hosts{}, 0
			n.set("a", steps(t, answerWith{head: head, lines: []string{lineOf(1, 1)}}))
			got, err := collect(t.Context(), n.client(t, Config{OnIncomplete: func(string) { reports++ }}), tc.options, 0)
			if !errors.Is(err, tc.err) || len(got) != tc.rows || reports != tc.reports {
				t.Errorf("%s: %d rows, %d reports, %v", name, len(got), reports, err)
			}
			n.done.Wait()
		})
	}
}
