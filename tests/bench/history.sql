-- The migrations of an invented issue tracker, from its first release on. `overhead` runs them on an empty database.

-- 1.0
CREATE TABLE settings (name VARCHAR(64) PRIMARY KEY, value TEXT) DEFAULT CHARSET = utf8mb4;
CREATE TABLE roles (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(30) NOT NULL UNIQUE) DEFAULT CHARSET = utf8mb4;
CREATE TABLE users (
  id INT AUTO_INCREMENT PRIMARY KEY, login VARCHAR(40) NOT NULL, mail VARCHAR(60), salt CHAR(16), created DATETIME
) DEFAULT CHARSET = utf8mb4;
CREATE UNIQUE INDEX users_login ON users (login);
CREATE TABLE projects (
  id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(60) NOT NULL, owner_id INT NOT NULL, homepage VARCHAR(60),
  CONSTRAINT projects_owner FOREIGN KEY (owner_id) REFERENCES users (id)
) DEFAULT CHARSET = utf8mb4;
CREATE TABLE members (project_id INT, user_id INT, role_id INT NOT NULL, PRIMARY KEY (project_id, user_id));
CREATE TABLE statuses (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(30) NOT NULL) DEFAULT CHARSET = utf8mb4;
CREATE TABLE issues (
  id INT AUTO_INCREMENT PRIMARY KEY, project_id INT NOT NULL, author_id INT NOT NULL, status_id INT NOT NULL,
  subject VARCHAR(60) NOT NULL, body TEXT, hours INT, created DATETIME
) DEFAULT CHARSET = utf8mb4;
CREATE TABLE sessions (id CHAR(32) PRIMARY KEY, data BLOB, expires DATETIME);
ALTER TABLE members ADD CONSTRAINT members_project FOREIGN KEY (project_id) REFERENCES projects (id);
ALTER TABLE members ADD CONSTRAINT members_user FOREIGN KEY (user_id) REFERENCES users (id);
ALTER TABLE members ADD CONSTRAINT members_role FOREIGN KEY (role_id) REFERENCES roles (id);
ALTER TABLE issues ADD CONSTRAINT issues_project FOREIGN KEY (project_id) REFERENCES projects (id);
ALTER TABLE issues ADD CONSTRAINT issues_author FOREIGN KEY (author_id) REFERENCES users (id);
ALTER TABLE issues ADD CONSTRAINT issues_status FOREIGN KEY (status_id) REFERENCES statuses (id);
INSERT INTO roles VALUES (1, 'manager'), (2, 'developer'), (3, 'reporter');
INSERT INTO statuses VALUES (1, 'new'), (2, 'assigned'), (3, 'closed');
INSERT INTO users (id, login, mail) VALUES (1, 'admin', 'admin@example.org'), (2, 'guest', NULL);
INSERT INTO projects (id, name, owner_id) VALUES (1, 'Example', 1);
INSERT INTO members VALUES (1, 1, 1), (1, 2, 3);
INSERT INTO issues (id, project_id, author_id, status_id, subject) VALUES (1, 1, 1, 1, 'Welcome'), (2, 1, 2, 3, 'Hello');
INSERT INTO settings VALUES ('version', '1.0'), ('theme', 'plain');

-- 1.1
CREATE TABLE notes (
  id INT AUTO_INCREMENT PRIMARY KEY, issue_id INT NOT NULL, user_id INT, body TEXT NOT NULL, created DATETIME,
  CONSTRAINT notes_issue FOREIGN KEY (issue_id) REFERENCES issues (id) ON DELETE CASCADE,
  CONSTRAINT notes_user FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE SET NULL
) DEFAULT CHARSET = utf8mb4;
ALTER TABLE issues ADD assignee_id INT AFTER author_id;
ALTER TABLE issues ADD CONSTRAINT issues_assignee FOREIGN KEY (assignee_id) REFERENCES users (id);
ALTER TABLE users ADD last_login DATETIME;
ALTER TABLE users ADD is_admin TINYINT(1) NOT NULL DEFAULT 0;
UPDATE users SET is_admin = 1 WHERE login = 'admin';
CREATE INDEX issues_created ON issues (created);
CREATE INDEX sessions_expires ON sessions (expires);
UPDATE settings SET value = '1.1' WHERE name = 'version';

-- 1.2
CREATE TABLE IF NOT EXISTS attachments (
  id INT AUTO_INCREMENT PRIMARY KEY, issue_id INT NOT NULL, filename VARCHAR(255) NOT NULL, bytes INT NOT NULL,
  CONSTRAINT attachments_issue FOREIGN KEY (issue_id) REFERENCES issues (id)
) DEFAULT CHARSET = utf8mb4;
ALTER TABLE projects ADD slug VARCHAR(60);
UPDATE projects SET slug = LOWER(name);
ALTER TABLE projects MODIFY slug VARCHAR(60) NOT NULL;
CREATE UNIQUE INDEX projects_slug ON projects (slug);
ALTER TABLE issues MODIFY subject VARCHAR(255) NOT NULL;
ALTER TABLE users MODIFY mail VARCHAR(255);
ALTER TABLE statuses ADD is_closed TINYINT(1) NOT NULL DEFAULT 0, ADD position INT;
UPDATE statuses SET is_closed = name = 'closed', position = id;
UPDATE settings SET value = '1.2' WHERE name = 'version';

-- 2.0
CREATE TABLE milestones (
  id INT AUTO_INCREMENT PRIMARY KEY, project_id INT NOT NULL, name VARCHAR(60) NOT NULL, due DATE
) DEFAULT CHARSET = utf8mb4;
CREATE TABLE labels (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(30) NOT NULL) DEFAULT CHARSET = utf8mb4;
CREATE TABLE issue_labels (issue_id INT, label_id INT, PRIMARY KEY (issue_id, label_id));
ALTER TABLE milestones ADD CONSTRAINT milestones_project FOREIGN KEY (project_id) REFERENCES projects (id);
ALTER TABLE issue_labels ADD CONSTRAINT labels_issue FOREIGN KEY (issue_id) REFERENCES issues (id) ON DELETE CASCADE;
ALTER TABLE issue_labels ADD CONSTRAINT labels_label FOREIGN KEY (label_id) REFERENCES labels (id) ON DELETE CASCADE;
ALTER TABLE issues ADD milestone_id INT, ADD CONSTRAINT issues_milestone FOREIGN KEY (milestone_id) REFERENCES milestones (id);
ALTER TABLE members DROP FOREIGN KEY members_project;
ALTER TABLE members ADD CONSTRAINT members_project FOREIGN KEY (project_id) REFERENCES projects (id) ON DELETE CASCADE;
ALTER TABLE users CHANGE mail email VARCHAR(255);
ALTER TABLE users DROP salt;
RENAME TABLE notes TO comments;
INSERT INTO labels VALUES (1, 'bug'), (2, 'feature');
UPDATE settings SET value = '2.0' WHERE name = 'version';

-- 2.1
CREATE TABLE watchers (
  issue_id INT, user_id INT, PRIMARY KEY (issue_id, user_id),
  CONSTRAINT watchers_issue FOREIGN KEY (issue_id) REFERENCES issues (id) ON DELETE CASCADE,
  CONSTRAINT watchers_user FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE
);
INSERT INTO watchers SELECT id, author_id FROM issues;
ALTER TABLE attachments MODIFY bytes BIGINT NOT NULL;
ALTER TABLE attachments ADD digest CHAR(64);
ALTER TABLE issues MODIFY hours DECIMAL(12, 2);
ALTER TABLE comments ADD edited DATETIME;
ALTER TABLE comments MODIFY body MEDIUMTEXT NOT NULL;
ALTER TABLE labels ADD color CHAR(6) NOT NULL DEFAULT 'cccccc';
DROP INDEX issues_created ON issues;
CREATE INDEX issues_status_created ON issues (status_id, created);
UPDATE settings SET value = '2.1' WHERE name = 'version';

-- 3.0
CREATE TABLE api_keys (
  id BIGINT AUTO_INCREMENT PRIMARY KEY, user_id INT NOT NULL, digest CHAR(64) NOT NULL, expires DATETIME,
  CONSTRAINT api_keys_user FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE
);
CREATE UNIQUE INDEX api_keys_digest ON api_keys (digest);
CREATE TABLE webhooks (
  id INT AUTO_INCREMENT PRIMARY KEY, project_id INT NOT NULL, url VARCHAR(255) NOT NULL, events JSON,
  CONSTRAINT webhooks_project FOREIGN KEY (project_id) REFERENCES projects (id) ON DELETE CASCADE
) DEFAULT CHARSET = utf8mb4;
ALTER TABLE projects ADD parent_id INT, ADD CONSTRAINT projects_parent FOREIGN KEY (parent_id) REFERENCES projects (id);
ALTER TABLE projects ADD visibility ENUM('private', 'public') NOT NULL DEFAULT 'private';
ALTER TABLE projects DROP homepage;
ALTER TABLE users ADD locale VARCHAR(10) NOT NULL DEFAULT 'en';
ALTER TABLE issues ADD priority TINYINT NOT NULL DEFAULT 2;
ALTER TABLE issues ALTER status_id SET DEFAULT 1;
DROP TABLE sessions;
DELETE FROM settings WHERE name = 'theme';
UPDATE settings SET value = '3.0' WHERE name = 'version';
