package httpapi

import "context"

// postBackup serves POST /v1/backup. It responds once the backup target has a new, verified full backup.
func (s *Server) postBackup(ctx context.Context, x *exchange) error {
	if err := x.noBody(); err != nil {
		return err
	}
	saved, err := x.session.BackupNow(ctx)
	return x.writeResult(saved, err)
}
