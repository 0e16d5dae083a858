package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

const defaultDirName = "strandline-data"

// DefaultDir returns the data directory of the quick start, ./strandline-data. The container image
// runs in the root directory, so there it is on the image's volume, unless it already exists.
func DefaultDir() string {
	if wd, err := os.Getwd(); err == nil && wd == "/" {
		return defaultDirIn(wd, "/var/lib/strandline")
	}
	return defaultDirName
}

func defaultDirIn(wd, volume string) string {
	_, err := os.Lstat(filepath.Join(wd, defaultDirName))
	if info, volumeErr := os.Stat(volume); errors.Is(err, fs.ErrNotExist) && volumeErr == nil && info.IsDir() {
		return filepath.Join(volume, defaultDirName)
	}
	return defaultDirName
}
