package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// ioPackages are the packages whose calls count as I/O. Code that only returns the error of such a call is not mutated,
// so it needs no test.
var ioPackages = []string{"os", "io", "io/fs", "bufio", "net", "syscall", "golang.org/x/sys/unix"}

// errorMakers are the names of functions that only construct an error, as opposed to functions that check something and
// may return nil.
var errorMakers = []string{"New", "Errorf", "Refuse"}

var otherBoundary = map[token.Token]token.Token{
	token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR,
}

// A mutator finds the mutants of one Go file, and wraps their expressions in calls of the functions in switches.go.txt.
type mutator struct {
	target   *target
	info     *types.Info
	file     *token.File
	source   []byte
	selected bool

	function, hash string // the name of the declaration being mutated, and a hash of its text
	edits          []edit
}

func (m *mutator) mutateFile(file *ast.File) []byte {
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			name := decl.Name.Name
			if decl.Recv != nil {
				name = strings.TrimPrefix(m.text(decl.Recv.List[0].Type), "*") + "." + name
			}
			m.mutateDeclaration(name, decl)
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok {
					m.mutateDeclaration(value.Names[0].Name, value)
				}
			}
		}
	}
	return applyEdits(m.source, m.edits)
}

func (m *mutator) mutateDeclaration(name string, decl ast.Node) {
	m.hash = hashOf([]byte(m.text(decl)))
	m.function = name
	ast.PreorderStack(decl, nil, func(n ast.Node, stack []ast.Node) bool {
		e, ok := n.(ast.Expr)
		if !ok || !m.info.Types[e].IsValue() {
			return true
		}
		constant := m.info.Types[e].Value != nil
		if _, returned := stack[len(stack)-1].(*ast.ReturnStmt); constant && !returned {
			return false
		}

		switch t := m.info.TypeOf(e); {
		case t == types.Typ[types.Bool] || t == types.Typ[types.UntypedBool]:
			m.mutateBoolean(e, stack)
		case t == types.Universe.Lookup("error").Type():
			m.mutateError(e, stack)
		}
		if !constant {
			m.mutateOrder(e)
		}
		return !constant
	})
}

// mutateBoolean adds mutants that make a boolean expression always false or always true. Some expressions get only one
// of the two: a loop's condition, for example, is only made false.
func (m *mutator) mutateBoolean(e ast.Expr, stack []ast.Node) {
	text := m.text(e)
	values := []bool{false, true}
	switch parent := stack[len(stack)-1].(type) {
	case *ast.IfStmt:
		if m.isErrorCheck(e) {
			values = []bool{false}
			if origin := statementBefore(parent, stack[len(stack)-2]); origin != nil {
				if m.forwardsIOError(origin, parent) {
					return
				}
				text = m.text(origin.Rhs[0]) + "; " + text
			}
		}
	case *ast.ForStmt:
		values = []bool{false}
	case *ast.CaseClause:
		if m.isErrorCheck(e) {
			values = []bool{false}
		}
	case *ast.ReturnStmt:
		values = slices.DeleteFunc(values, func(v bool) bool { return text == fmt.Sprint(v) })
		text = "return " + text
	case *ast.BinaryExpr:
		inner, _ := e.(*ast.BinaryExpr)
		if (parent.Op != token.LAND && parent.Op != token.LOR) || (inner != nil && inner.Op == parent.Op) {
			return
		}
		m.wrap(e, "_mutantForce", text, "dropped", parent.Op == token.LAND)
		return
	case *ast.CallExpr:
		if _, variable := e.(*ast.Ident); variable {
			return
		}
	case *ast.AssignStmt, *ast.ValueSpec, *ast.KeyValueExpr:
		switch e.(type) {
		case *ast.BinaryExpr, *ast.UnaryExpr:
		default:
			return
		}
	default:
		return
	}

	for _, value := range values {
		m.wrap(e, "_mutantForce", text, fmt.Sprint(value), value)
	}
}

// mutateError adds a mutant that replaces an error with nil. It handles errors that are returned, and errors that are
// passed straight from one call to another, as in errors.Join(check()).
func (m *mutator) mutateError(e ast.Expr, stack []ast.Node) {
	call, isCheck := e.(*ast.CallExpr)
	if isCheck {
		callee := m.callee(call)
		if isIO(callee) {
			return
		}
		isCheck = callee == nil || !slices.Contains(errorMakers, callee.Name())
	}

	switch stack[len(stack)-1].(type) {
	case *ast.ReturnStmt:
		if isCheck || !underCondition(stack[:len(stack)-1]) {
			m.wrap(e, "_mutantSucceed", "return "+m.text(e), "nil", nil)
		}
	case *ast.CallExpr:
		if isCheck {
			m.wrap(e, "_mutantSucceed", m.text(e), "nil", nil)
		}
	}
}

// mutateOrder adds mutants that swap < with <=, > with >=, and min with max.
func (m *mutator) mutateOrder(e ast.Expr) {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		if other, ok := otherBoundary[e.Op]; ok {
			m.wrap(e, "_mutantCompare", m.text(e), other.String(), fmt.Sprintf("%q", e.Op))
			m.replace(e.OpPos, e.OpPos+token.Pos(len(e.Op.String())), ",")
		}
	case *ast.CallExpr:
		if builtin, ok := m.callee(e).(*types.Builtin); ok {
			if other := map[string]string{"min": "max", "max": "min"}[builtin.Name()]; other != "" {
				id := m.add(e, m.text(e), other)
				m.replace(e.Pos(), e.Lparen+1, fmt.Sprintf("_mutantExtreme(%d, %t, ", id, other == "max"))
			}
		}
	}
}

// isErrorCheck reports whether e is `err != nil`.
func (m *mutator) isErrorCheck(e ast.Expr) bool {
	b, ok := e.(*ast.BinaryExpr)
	return ok && b.Op == token.NEQ && m.info.Types[b.Y].IsNil() &&
		m.info.TypeOf(b.X) == types.Universe.Lookup("error").Type()
}

// statementBefore returns the assignment that comes directly before the condition of an if statement, or nil.
func statementBefore(s *ast.IfStmt, parent ast.Node) *ast.AssignStmt {
	before := s.Init
	if block, ok := parent.(*ast.BlockStmt); ok && before == nil {
		if i := slices.Index(block.List, ast.Stmt(s)); i > 0 {
			before = block.List[i-1]
		}
	}
	assignment, _ := before.(*ast.AssignStmt)
	return assignment
}

func (m *mutator) forwardsIOError(origin *ast.AssignStmt, s *ast.IfStmt) bool {
	call, ok := origin.Rhs[0].(*ast.CallExpr)
	if !ok || !isIO(m.callee(call)) || len(s.Body.List) != 1 {
		return false
	}
	returned, ok := s.Body.List[0].(*ast.ReturnStmt)
	return ok && strings.Contains(m.text(returned), m.text(s.Cond.(*ast.BinaryExpr).X))
}

func isIO(callee types.Object) bool {
	return callee != nil && callee.Pkg() != nil && slices.Contains(ioPackages, callee.Pkg().Path())
}

// underCondition reports whether the last node in stack runs only if a boolean condition holds. That means the body of
// an if statement, or a case (other than default) of a switch without a tag.
func underCondition(stack []ast.Node) bool {
	last := len(stack) - 1
	if clause, ok := stack[last].(*ast.CaseClause); ok {
		s, ok := stack[last-2].(*ast.SwitchStmt)
		return ok && s.Tag == nil && clause.List != nil
	}
	s, ok := stack[last-1].(*ast.IfStmt)
	return ok && s.Body == stack[last]
}

// callee returns the object that is called in f() or x.f(). It returns nil for any other form of call.
func (m *mutator) callee(call *ast.CallExpr) types.Object {
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return m.info.Uses[f]
	case *ast.SelectorExpr:
		return m.info.Uses[f.Sel]
	}
	return nil
}

// wrap adds a mutant, and turns e into wrapper(id, argument, e).
func (m *mutator) wrap(e ast.Expr, wrapper, text, change string, argument any) {
	prefix := fmt.Sprintf("%s(%d, ", wrapper, m.add(e, text, change))
	if argument != nil {
		prefix += fmt.Sprint(argument, ", ")
	}
	m.replace(e.Pos(), e.Pos(), prefix)
	m.replace(e.End(), e.End(), ")")
}

func (m *mutator) add(e ast.Expr, text, change string) int {
	return m.target.add(mutant{
		name: mutantName(m.function, text, change), function: m.hash, selected: m.selected,
		position: fmt.Sprintf("%s:%d", m.file.Name(), m.file.Line(e.Pos())),
	})
}

func (m *mutator) replace(from, to token.Pos, text string) {
	m.edits = append(m.edits, edit{m.file.Offset(from), m.file.Offset(to), text})
}

func (m *mutator) text(n ast.Node) string {
	return string(m.source[m.file.Offset(n.Pos()):m.file.Offset(n.End())])
}
