package client

import (
	"net/http"
	"testing"
	"testing/synctest"
)

func TestResumedReadKeepsItsEpoch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		head := map[string]string{"Strandline-Assumed-Epoch": "2"}
		n := &hosts{}
		n.set("a", steps(t, answerWith{head: head, lines: []string{"\n"}}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if from := r.URL.Query().Get("from"); from != "2.5" {
				t.Errorf("it resumed from %q", from)
			}
			answerWith{head: head, lines: []string{lineOf(5, 5)}}.ServeHTTP(w, r)
		})))
		c := n.client(t, Config{})
		got, err := collect(t.Context(), c, ReadOptions{From: "5", Follow: true, Limit: 1}, 0)
		if err != nil || len(got) != 1 {
			t.Errorf("%d rows, error %v", len(got), err)
		}
		n.done.Wait()
	})
}
