package fsstore

import (
	"context"

	"github.com/strandline/strandline/objstore"
)

// Settings knows the clock, which is this machine's. A directory has none of the rest.
func (d *Driver) Settings(context.Context) (objstore.Settings, error) {
	if err := d.stands("settings", d.root); err != nil {
		return objstore.Settings{}, err
	}
	settings := objstore.NoSettings("a directory")
	settings.Date = d.clock()
	return settings, nil
}
