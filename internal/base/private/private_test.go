package private

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestRestrictDir(t *testing.T) {
	for name, c := range map[string]struct {
		foreign       bool
		before, after fs.FileMode
	}{
		"only our files":      {before: 0o755, after: 0o750},
		"shared with a group": {before: fs.ModeSetgid | 0o775, after: fs.ModeSetgid | 0o770},
		"with other files":    {foreign: true, before: 0o755, after: 0o755},
		"like /tmp":           {before: fs.ModeSticky | 0o777, after: fs.ModeSticky | 0o777},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			want := map[string]fs.FileMode{"ours": 0o640}
			if c.foreign {
				want["theirs"] = 0o644
			}
			for file := range want {
				check(os.WriteFile(filepath.Join(dir, file), nil, 0o600))
				check(os.Chmod(filepath.Join(dir, file), 0o644))
			}
			check(os.Chmod(dir, c.before))
			check(RestrictDir(dir, func(path string) bool { return filepath.Base(path) == "ours" }))
			want["."] = fs.ModeDir | c.after
			for file, mode := range want {
				info, err := os.Stat(filepath.Join(dir, file))
				check(err)
				if info.Mode() != mode {
					t.Errorf("%s has the mode %v, want %v", file, info.Mode(), mode)
				}
			}
		})
	}
}
