//go:build !linux

package fsstore

import (
	"errors"
	"os"
)

func createUnnamed(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func nameFile(*os.File, string) (*os.File, error) { return nil, errors.ErrUnsupported }
