package broker

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// released lists every exported name of this package. Programs that embed the broker depend on them, so none may go, and
// a name that is added here has to be supported in every later release.
const released = `
Broker Broker.Addresses Broker.AdminAddress Broker.Close Broker.ClusterID Broker.Expelled Broker.Healthy Broker.Impaired
Broker.AwaitTurn Broker.MQTT Broker.NodeID Broker.Ready Broker.Reread Broker.WriteMetricsTable
ErrRemoved IsMember Open OpenStore PlanRestore Program Recover Repair Restoration RestoreOptions Role RoleOf Running SkipEntry
StoredImage StoredTopicConfigs TierDirName
`

// Types that are aliases keep their released fields and methods too.
var (
	_ = RestoreOptions{Store: nil, ClusterID: "", DataDirs: nil, NodeID: 0, Drill: false, Warn: nil, Progress: nil}
	_ = Restoration{ClusterID: "", State: nil, Image: nil, Groups: nil, Tiers: nil, Damage: nil, Unknown: nil}.Recovered
	_ = Role{First: "", NodeID: 0, Further: nil}
	_ = (*Restoration).Apply
)

func TestExportedNamesAreTheReleasedOnes(t *testing.T) {
	want, got := strings.Fields(released), exportedNames(t)
	for _, name := range want {
		if !slices.Contains(got, name) {
			t.Errorf("%s is released and must stay, if need be as a wrapper", name)
		}
	}
	for _, name := range got {
		if !slices.Contains(want, name) {
			t.Errorf("%s is exported: unexport it, or add it to the released names on purpose", name)
		}
	}
}

func exportedNames(t *testing.T) (names []string) {
	paths, _ := filepath.Glob("*.go")
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.FileExports(file)
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.File, *ast.GenDecl:
				return true
			case *ast.TypeSpec:
				names = append(names, n.Name.Name)
			case *ast.ValueSpec:
				for _, name := range n.Names {
					names = append(names, name.Name)
				}
			case *ast.FuncDecl:
				if name := qualifiedName(n); ast.IsExported(name) {
					names = append(names, name)
				}
			}
			return false
		})
	}
	return names
}

// qualifiedName returns Type.Method for a method and the plain name for a function.
func qualifiedName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	receiver := f.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	return receiver.(*ast.Ident).Name + "." + f.Name.Name
}

func TestEmbeddedBrokerLinksNoBenchmarkOrCommandLine(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for dependency := range strings.FieldsSeq(string(out)) {
		for _, banned := range []string{"millrace/bench", "millrace/cmd/cli", "millrace/test"} {
			if strings.HasPrefix(dependency+"/", banned+"/") {
				t.Errorf("the broker depends on %s", dependency)
			}
		}
	}
}
