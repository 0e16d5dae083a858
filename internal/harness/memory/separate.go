package memory

import "github.com/strandline/strandline/catalog"

// Separate makes a catalog count as one that can have outages, like PostgreSQL. Writers then store slots without it.
func Separate(cat catalog.Catalog) catalog.Catalog { return separate{cat} }

type separate struct{ catalog.Catalog }

func (s separate) Server() catalog.Server { return separateServer{s.Catalog.Server()} }

type separateServer struct{ catalog.Server }

func (separateServer) Separate() bool { return true }
