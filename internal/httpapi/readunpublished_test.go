package httpapi

import "testing"

func TestEmptyRangeOfAnUnpublishedStream(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("other", "x")
	s.append("s", "a")
	for _, query := range []string{"from=1.99", "after=e1.t1.2", "to=1.1"} {
		for stream, want := range map[string]string{"s": "", "none": "no-such-stream"} {
			if w, p := do(t, *s.routes.Load(), "GET", "/v1/streams/"+stream+"/rows?"+query, "", nil); p.Code != want || want == "" && w.Body.Len() > 0 {
				t.Errorf("%s?%s: %d %+v", stream, query, w.Code, p)
			}
		}
	}
}
