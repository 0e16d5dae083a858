package node

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDefaultDirIsOnTheVolumeUnlessItExists(t *testing.T) {
	t.Parallel()
	root, volume := t.TempDir(), t.TempDir()
	if got := defaultDirIn(root, filepath.Join(volume, "missing")); got != defaultDirName {
		t.Errorf("without a volume: %s", got)
	}
	if got := defaultDirIn(root, volume); got != filepath.Join(volume, defaultDirName) {
		t.Errorf("with a volume: %s", got)
	}
	if err := os.Mkdir(filepath.Join(root, defaultDirName), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := defaultDirIn(root, volume); got != defaultDirName {
		t.Errorf("with existing data: %s", got)
	}
}
