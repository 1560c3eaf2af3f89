//go:build !fuzz

package httpapi_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pb33f/libopenapi"
	"github.com/pb33f/libopenapi/datamodel/high/base"
	v3 "github.com/pb33f/libopenapi/datamodel/high/v3"
	"github.com/pb33f/libopenapi/orderedmap"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/wire"
)

var updateAPIPage = flag.Bool("update", false, "write the error codes and the routes of docs/reference/api.md")

// TestAPIPage compares the generated parts of docs/reference/api.md with openapi.yaml and package wire.
func TestAPIPage(t *testing.T) {
	t.Parallel()
	const page, begin, end = "../docs/reference/api.md", "<!-- generated -->\n", "<!-- end generated -->\n"
	text, badPage := os.ReadFile(page)
	source, badSource := os.ReadFile("openapi.yaml")
	check.Must(t, badPage, badSource)
	doc, err := libopenapi.NewDocument(source)
	check.Must(t, err)
	api, err := doc.BuildV3Model()
	check.Must(t, err)

	prose := regexp.MustCompile("(?s)"+begin+".*?"+end).Split(string(text), -1)
	if len(prose) != 3 {
		t.Fatalf("%s has %d generated parts, want the error codes and the routes", page, len(prose)-1)
	}
	want := prose[0] + begin + errorCodeTable(&api.Model) + end +
		prose[1] + begin + routeList(&api.Model) + end + prose[2]
	if *updateAPIPage {
		check.Must(t, os.WriteFile(page, []byte(want), 0o644))
	} else if string(text) != want {
		t.Errorf("%s is stale: run go test ./httpapi -run TestAPIPage -update", page)
	}
}

// errorCodeTable lists each code with the status that a node sends for it.
func errorCodeTable(api *v3.Document) string {
	table := "\n| code | status | meaning |\n|---|---|---|\n"
	for _, code := range api.Components.Schemas.GetOrZero("Code").Schema().Enum {
		problem := wire.NewProblem(&kv.Error{Code: kv.Code(code.Value)})
		table += fmt.Sprintf("| `%s` | %d | %s |\n", code.Value, problem.Status, meaningOfProblem(api, problem))
	}
	return table + "\n"
}

// meaningOfProblem returns the text after a code in the shared responses, which read "CODE or CODE: text; CODE: text".
func meaningOfProblem(api *v3.Document, problem *wire.Problem) string {
	const before, after = `(?:^|; |or )`, `(?: or [a-z-]+)?: (.*?)(?:; (?:or )?[a-z-]+: |$)`
	text := regexp.MustCompile(before + string(problem.Code) + after)
	for response := range api.Components.Responses.ValuesFromOldest() {
		if m := text.FindStringSubmatch(response.Description); m != nil {
			return m[1]
		}
	}
	return strings.ToLower(problem.Title)
}

// routeList describes each operation, except those with HEAD, which repeat GET.
func routeList(api *v3.Document) (list string) {
	for path, item := range api.Paths.PathItems.FromOldest() {
		for method, op := range item.GetOperations().FromOldest() {
			if method == "head" {
				continue
			}
			list += fmt.Sprintf("\n### %s %s\n\n", strings.ToUpper(method), path)
			list += inOneLine(op.Summary+". "+op.Description) + "\n"
			if rows := inputRows(api, item, op); rows != "" {
				list += "\n| name | in | takes | meaning |\n|---|---|---|---|\n" + rows
			}
			list += "\n" + successList(op)
		}
	}
	return list + "\n"
}

// inputRows lists the parameters of op, and the fields of its JSON body. It leaves out those that every route takes.
func inputRows(api *v3.Document, item *v3.PathItem, op *v3.Operation) (rows string) {
	row := func(name, in string, schema *base.Schema, meaning string) {
		rows += fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, in, allowedValues(schema), inOneLine(meaning))
	}
	for _, p := range slices.Concat(item.Parameters, op.Parameters) {
		if isCommonParameter(api, p) || p.In == "path" {
			continue
		}
		in := p.In
		if p.Required != nil && *p.Required {
			in += ", required"
		}
		row(p.Name, in, p.Schema.Schema(), p.Description)
	}
	if op.RequestBody != nil {
		for name, field := range jsonFields(op.RequestBody.Content).FromOldest() {
			row(name, "body", field.Schema(), field.Schema().Description)
		}
	}
	return rows
}

// isCommonParameter reports whether p is one that the page describes once, or one that has no effect.
func isCommonParameter(api *v3.Document, p *v3.Parameter) bool {
	common := []string{"timeout", "redirect", "numbered", "timing", "request-id", "ignored-key"}
	return slices.ContainsFunc(common, func(name string) bool {
		return api.Components.Parameters.GetOrZero(name).Description == p.Description
	})
}

// successList lists the responses of op with a status of 2xx, and the fields of their JSON bodies.
func successList(op *v3.Operation) (list string) {
	for status, response := range op.Responses.Codes.FromOldest() {
		if status[0] != '2' {
			continue
		}
		list += fmt.Sprintf("- `%s`: %s.", status, strings.TrimSuffix(inOneLine(response.Description), "."))
		if fields := slices.Collect(jsonFields(response.Content).KeysFromOldest()); len(fields) > 0 {
			list += " Fields: `" + strings.Join(fields, "`, `") + "`."
		}
		list += "\n"
	}
	return list
}

// jsonFields returns the fields of a body, or nil unless JSON is its only form.
func jsonFields(content *orderedmap.Map[string, *v3.MediaType]) *orderedmap.Map[string, *base.SchemaProxy] {
	if orderedmap.Len(content) != 1 || content.GetOrZero("application/json") == nil {
		return nil
	}
	return content.GetOrZero("application/json").Schema.Schema().Properties
}

// allowedValues describes the type of a schema, with its bounds and its default.
func allowedValues(s *base.Schema) string {
	var names []string
	for _, value := range s.Enum {
		names = append(names, "`"+value.Value+"`")
	}
	text := strings.Join(s.Type, " or ")
	switch {
	case slices.Contains(names, "`false`"):
		text = "boolean"
	case len(names) > 0:
		text = strings.Join(names, ", ")
	case s.Const != nil:
		text = "`" + s.Const.Value + "`"
	case s.Minimum != nil && s.Maximum != nil:
		text = fmt.Sprintf("%.0f to %.0f", *s.Minimum, *s.Maximum)
	case s.MaxLength != nil:
		text = fmt.Sprintf("up to %d bytes", *s.MaxLength)
	}
	if s.Default != nil {
		text += "; default `" + s.Default.Value + "`"
	}
	return text
}

// inOneLine joins the lines of a description, and escapes its stars for Markdown.
func inOneLine(text string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "*", `\*`)
}
