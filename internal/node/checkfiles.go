package node

import (
	"errors"
	"strings"

	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/objstore/miniostore"
	"github.com/strandline/strandline/objstore/s3store"
)

// CheckStoreFiles loads the CAs of every bucket in the values of --store. It makes no request.
func CheckStoreFiles(flags []string) error {
	specs, err := ParseClasses(flags)
	errs := []error{err}
	for _, spec := range specs {
		for _, raw := range spec.URLs {
			file, remote, err := caFileOf(raw)
			if remote && err == nil {
				_, err = textfile.StoreRoots(file)
			}
			if isRegistered(raw) {
				_, err = registeredScheme(raw)
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func caFileOf(raw string) (file string, remote bool, _ error) {
	switch scheme, _, _ := strings.Cut(raw, ":"); strings.ToLower(scheme) {
	case "minio":
		cfg, err := miniostore.ParseURL(raw)
		return cfg.CAFile, true, err
	case "s3":
		cfg, err := s3store.ParseURL(raw)
		return cfg.CAFile, true, err
	}
	return "", false, nil
}

// CheckCatalogFiles loads the certificates and other files of a catalog URL. It does not connect.
func CheckCatalogFiles(raw string) error {
	if !IsPostgres(raw) {
		return nil
	}
	return postgres.ValidateDSN(raw)
}
