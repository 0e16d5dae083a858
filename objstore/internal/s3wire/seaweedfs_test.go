package s3wire

import (
	"strings"
	"testing"
	"unicode"
)

func TestDefectOfServer(t *testing.T) {
	for server, want := range map[string]string{
		"SeaweedFS 30GB 4.18":         "SeaweedFS 4.18 ",
		"SeaweedFS 30GB 4.09":         "SeaweedFS 4.09 ",
		"SeaweedFS 8000GB 4.42":       "SeaweedFS 4.42 ",
		"SeaweedFS 30GB 3.99":         "SeaweedFS 3.99 ",
		"SeaweedFS S3":                "does not report its version",
		"SeaweedFS 30GB 4.43":         "",
		"SeaweedFS 30GB 4.53 7506e5f": "",
		"SeaweedFS 30GB 4.100":        "",
		"SeaweedFS 30GB 5.00":         "",
		"nginx 1.28":                  "",
		"":                            "",
	} {
		if got := defectOf(server); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", server, got, want)
		}
	}
}

// The defect reaches events and terminals, so it must not repeat arbitrary text of the server.
func FuzzDefectOf(f *testing.F) {
	f.Add("SeaweedFS 30GB 4.18\x1b[2J")
	f.Add("SeaweedFS 99999999999999999999.1")
	f.Fuzz(func(t *testing.T, server string) {
		if got := defectOf(server); len(got) > 200 || strings.ContainsFunc(got, unicode.IsControl) {
			t.Errorf("%q: %q", server, got)
		}
	})
}
