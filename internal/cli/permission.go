package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// permissionAdvice names the user who lacks access to a file, which is not obvious in a container.
func permissionAdvice(err error) string {
	if _, onFile := errors.AsType[*fs.PathError](err); !onFile || !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	uid, gid := os.Geteuid(), os.Getegid()
	return fmt.Sprintf("\nThis process runs as user %d, group %d. Give that user access, for example with chown -R %d:%d on this file or the data directory.\n"+
		"To read the data of a server under another account, join the directory's group instead.", uid, gid, uid, gid)
}
