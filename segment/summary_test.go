package segment

import (
	"reflect"
	"testing"
)

func FuzzParseSummary(f *testing.F) {
	f.Add((&Footer{Chunks: []Chunk{{}, {Stream: "café", First: 3, Last: 900, Rows: 2}}}).Summary())
	f.Add("AWE")
	f.Add((&Footer{}).streamFilter())
	f.Fuzz(func(t *testing.T, text string) {
		chunks, err := ParseSummary(text)
		if SummaryExcludes(text, "a") && len(chunks) > 0 || SummaryExcludes((&Footer{Chunks: []Chunk{{Stream: text}}}).streamFilter(), text) {
			t.Errorf("%q: a stream is wrongly excluded", text)
		}
		if err != nil || len(text) > maxSummaryBytes {
			return
		}
		if again, err := ParseSummary((&Footer{Chunks: chunks}).Summary()); err != nil || !reflect.DeepEqual(again, chunks) {
			t.Errorf("%+v became %+v: %v", chunks, again, err)
		}
	})
}
