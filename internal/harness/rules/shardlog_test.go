package rules

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"testing"
)

// maxShardLogMethods keeps new features from adding their state to the writer's largest type.
const maxShardLogMethods = 250

func TestShardLogStaysSmall(t *testing.T) {
	files := slices.DeleteFunc(productSource(t), func(f sourceFile) bool { return f.dir() != "localtier" })
	methods, unknown := methodsOf(files, "shardLog")
	for _, name := range unknown {
		t.Errorf("cannot count the methods of %s, which localtier does not declare; if shardLog embeds it, use a named field", name)
	}
	if len(methods) > maxShardLogMethods {
		t.Errorf("localtier.shardLog has %d methods, and the limit is %d; give the new state its own type, as in localtier/parts.go", len(methods), maxShardLogMethods)
	}
}

func TestMethodCountIncludesPromotedMethods(t *testing.T) {
	file := parseSource(t, "localtier/sample.go", `package localtier
type shardLog struct { *part; generic[int]; closer; sync.Mutex; named other }
type part struct { inner; *shardLog }
type inner struct{}
type generic[T comparable] struct{}
type closer interface { d() }
type alias = shardLog
type other struct{}
func (s *shardLog) a() {}
func (part) a() {}
func (inner) b() {}
func (g *generic[T]) c() {}
func (s *alias) e() {}
func (other) notCounted() {}`)
	methods, unknown := methodsOf([]sourceFile{file}, "shardLog")
	if want := []string{"a", "b", "c", "d", "e"}; !slices.Equal(methods, want) {
		t.Errorf("found the methods %v, want %v", methods, want)
	}
	if want := []string{"sync.Mutex"}; !slices.Equal(unknown, want) {
		t.Errorf("could not count %v, want %v", unknown, want)
	}
}

// declaredType has a type's own methods, and the types whose methods it also has.
type declaredType struct{ methods, includes []string }

// methodsOf lists a type's methods, including promoted ones. unknown has the types that it needs and
// that the files do not declare.
func methodsOf(files []sourceFile, name string) (methods, unknown []string) {
	declared := declaredTypes(files)
	found, visited := map[string]bool{}, map[string]bool{}
	for queue := []string{name}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if visited[next] {
			continue
		}
		visited[next] = true
		if declared[next] == nil {
			unknown = append(unknown, next)
			continue
		}
		for _, method := range declared[next].methods {
			found[method] = true
		}
		queue = append(queue, declared[next].includes...)
	}
	return slices.Sorted(maps.Keys(found)), unknown
}

func declaredTypes(files []sourceFile) map[string]*declaredType {
	declared := map[string]*declaredType{}
	var specs []*ast.TypeSpec
	var funcs []*ast.FuncDecl
	for _, file := range files {
		specs = append(specs, findNodes[*ast.TypeSpec](file.syntax)...)
		funcs = append(funcs, findNodes[*ast.FuncDecl](file.syntax)...)
	}
	for _, spec := range specs {
		declared[spec.Name.Name] = &declaredType{}
	}
	for _, spec := range specs {
		declared[spec.Name.Name].addMembers(spec.Type)
		if target := declared[baseTypeName(spec.Type)]; target != nil && spec.Assign.IsValid() {
			target.includes = append(target.includes, spec.Name.Name) // an alias can be a receiver
		}
	}
	for _, fn := range funcs {
		if fn.Recv != nil {
			receiver := declared[baseTypeName(fn.Recv.List[0].Type)]
			receiver.methods = append(receiver.methods, fn.Name.Name)
		}
	}
	return declared
}

func (d *declaredType) addMembers(definition ast.Expr) {
	switch definition := definition.(type) {
	case *ast.StructType:
		d.addEmbedded(definition.Fields)
	case *ast.InterfaceType:
		d.addEmbedded(definition.Methods)
		for _, method := range definition.Methods.List {
			for _, name := range method.Names {
				d.methods = append(d.methods, name.Name)
			}
		}
	default:
		d.includes = append(d.includes, baseTypeName(definition))
	}
}

func (d *declaredType) addEmbedded(fields *ast.FieldList) {
	for _, field := range fields.List {
		if len(field.Names) == 0 {
			d.includes = append(d.includes, baseTypeName(field.Type))
		}
	}
}

// baseTypeName omits pointers and type arguments.
func baseTypeName(e ast.Expr) string {
	switch e := ast.Unparen(e).(type) {
	case *ast.StarExpr:
		return baseTypeName(e.X)
	case *ast.IndexExpr:
		return baseTypeName(e.X)
	case *ast.IndexListExpr:
		return baseTypeName(e.X)
	default:
		return types.ExprString(e)
	}
}
