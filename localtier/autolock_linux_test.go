package localtier

import (
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/selftest/livecopy"
)

func TestAutoRestartAtNewAddress(t *testing.T) {
	withStandby(t, "the same directory resumes at once", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.kill()
		again := f.start("a", func(o *Options) { o.Address = "elsewhere" })
		f.after(0, "[1]", again)
		f.expectRows(1, 0, again, b)
	})
	withStandby(t, "a copy does not", AckLocal, func(f *fleet, a, _ *fleetWriter) {
		noError(f.T, livecopy.Dir(filepath.Join(f.root, "copy"), a.dir))
		f.after(0, "[0]", f.start("copy"))
	})
}
