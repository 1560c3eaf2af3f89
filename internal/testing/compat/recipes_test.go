package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
)

// Users have copied the workers from the manual of 0.2.0. They compare the mod revision of a job with its fence.
func TestWorkerRecipesOf020StillRun(t *testing.T) {
	needCompat(t)
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(pathOf(t, release020.source), "docs/use/recipes.md"))
	must(t, err)
	for name, programs := range map[string][]string{
		"worker.sh": {"bash", "curl", "jq"}, "worker.py": {"python3"}, "worker.mjs": {"node"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, program := range programs {
				_, err := exec.LookPath(program)
				long.Need(t, program, err, exec.ErrNotFound)
			}
			code := regexp.MustCompile("(?s)`" + name + "`:\n\n```\\w+\n(.*?)```").FindSubmatch(page)[1]
			file := filepath.Join(t.TempDir(), name)
			must(t, os.WriteFile(file, code, 0o600))
			c, m := startSingle(t, pathOf(t, thisVersion.binary))
			c.mustPost(m, "/v1/queues/words/add", "second attempt")
			c.sett("queue", "take", "words", "--ttl", "1s")
			c.mustPost(m, "/v1/queues/words/add", "first attempt")
			c.sett("queue", "add", "words", "delayed", "--delay", "1s")
			worker := procs.Spawn(t, c.Command(programs[0], file))
			must(t, blackbox.Await(c.ctx, "an empty queue", func(context.Context) error {
				if !worker.Running() {
					t.Fatalf("the worker has ended: %v", worker.Wait())
				}
				if jobs := c.request(http.MethodGet, m.URL+"/v1/kv?prefix=words/_jobs/", ""); jobs.Has(`"key"`) {
					return fmt.Errorf("the jobs are %s", jobs)
				}
				return nil
			}))
			results := c.request(http.MethodGet, m.URL+"/v1/kv?prefix=results/", "")
			for _, want := range []string{"SECOND ATTEMPT", "FIRST ATTEMPT", "DELAYED"} {
				if strings.Count(string(results.Body), want) != 1 {
					t.Errorf("the results are %s, want %s once", results, want)
				}
			}
		})
	}
}
