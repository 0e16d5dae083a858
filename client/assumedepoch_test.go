package client

import (
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
)

func TestEpochWarningsAreBounded(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	warn := logEpochWarnings(slog.New(slog.NewTextHandler(&log, nil)))
	for i := range 2 * maxEpochWarnings {
		warn(strconv.Itoa(i), "use 1.5")
	}
	if lines := strings.Count(log.String(), "\n"); lines != maxEpochWarnings {
		t.Errorf("%d lines were logged", lines)
	}
}

func TestResumedReadKeepsItsEpoch(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"Strandline-Assumed-Epoch", "Strandline-Epoch"} {
		synctest.Test(t, func(t *testing.T) {
			head := map[string]string{header: "2", "Strandline-Epoch-Warning": "use 1.5"}
			n := &hosts{}
			n.set("a", steps(t, answerWith{head: head, lines: []string{"\n"}}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if from := r.URL.Query().Get("from"); from != "2.5" {
					t.Errorf("with %s, it resumed from %q", header, from)
				}
				answerWith{head: head, lines: []string{lineOf(5, 5)}}.ServeHTTP(w, r)
			})))
			var log strings.Builder
			c := n.client(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			got, err := collect(t.Context(), c, ReadOptions{From: "5", Follow: true, Limit: 1}, 0)
			if err != nil || len(got) != 1 || strings.Count(log.String(), "use 1.5") != 1 {
				t.Errorf("%d rows, error %v, log %q", len(got), err, &log)
			}
			n.done.Wait()
		})
	}
}
