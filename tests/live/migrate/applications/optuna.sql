-- The tables of Optuna 2.6, with 16 rows for each of @trials trials. Optuna cannot make them: its revision 2.4 fails on MariaDB.
CREATE TABLE alembic_version (version_num VARCHAR(32) PRIMARY KEY);
CREATE TABLE version_info (version_info_id INT PRIMARY KEY, schema_version INT, library_version VARCHAR(256));
CREATE TABLE studies (study_id INT AUTO_INCREMENT PRIMARY KEY, study_name VARCHAR(512) NOT NULL, UNIQUE KEY ix_studies_study_name (study_name));
CREATE TABLE study_directions (
  study_direction_id INT AUTO_INCREMENT PRIMARY KEY, direction ENUM('NOT_SET', 'MINIMIZE', 'MAXIMIZE') NOT NULL, study_id INT NOT NULL,
  objective INT NOT NULL, UNIQUE (study_id, objective), FOREIGN KEY (study_id) REFERENCES studies (study_id));
CREATE TABLE study_user_attributes (
  study_user_attribute_id INT AUTO_INCREMENT PRIMARY KEY, study_id INT, `key` VARCHAR(512), value_json TEXT,
  UNIQUE (study_id, `key`), FOREIGN KEY (study_id) REFERENCES studies (study_id));
CREATE TABLE study_system_attributes (
  study_system_attribute_id INT AUTO_INCREMENT PRIMARY KEY, study_id INT, `key` VARCHAR(512), value_json TEXT,
  UNIQUE (study_id, `key`), FOREIGN KEY (study_id) REFERENCES studies (study_id));
CREATE TABLE trials (
  trial_id INT AUTO_INCREMENT PRIMARY KEY, number INT, study_id INT, state ENUM('RUNNING', 'COMPLETE', 'PRUNED', 'FAIL', 'WAITING') NOT NULL,
  datetime_start DATETIME, datetime_complete DATETIME, FOREIGN KEY (study_id) REFERENCES studies (study_id));
CREATE TABLE trial_user_attributes (
  trial_user_attribute_id INT AUTO_INCREMENT PRIMARY KEY, trial_id INT, `key` VARCHAR(512), value_json TEXT,
  UNIQUE (trial_id, `key`), FOREIGN KEY (trial_id) REFERENCES trials (trial_id));
CREATE TABLE trial_system_attributes (
  trial_system_attribute_id INT AUTO_INCREMENT PRIMARY KEY, trial_id INT, `key` VARCHAR(512), value_json TEXT,
  UNIQUE (trial_id, `key`), FOREIGN KEY (trial_id) REFERENCES trials (trial_id));
CREATE TABLE trial_params (
  param_id INT AUTO_INCREMENT PRIMARY KEY, trial_id INT, param_name VARCHAR(512), param_value FLOAT, distribution_json TEXT,
  UNIQUE (trial_id, param_name), FOREIGN KEY (trial_id) REFERENCES trials (trial_id));
CREATE TABLE trial_values (
  trial_value_id INT AUTO_INCREMENT PRIMARY KEY, trial_id INT NOT NULL, objective INT NOT NULL, value FLOAT NOT NULL,
  UNIQUE (trial_id, objective), FOREIGN KEY (trial_id) REFERENCES trials (trial_id));
CREATE TABLE trial_intermediate_values (
  trial_intermediate_value_id INT AUTO_INCREMENT PRIMARY KEY, trial_id INT NOT NULL, step INT NOT NULL, intermediate_value FLOAT NOT NULL,
  UNIQUE (trial_id, step), FOREIGN KEY (trial_id) REFERENCES trials (trial_id));
CREATE TABLE trial_heartbeats (
  trial_heartbeat_id INT AUTO_INCREMENT PRIMARY KEY, trial_id INT NOT NULL, heartbeat DATETIME NOT NULL,
  UNIQUE (trial_id), FOREIGN KEY (trial_id) REFERENCES trials (trial_id));

INSERT INTO alembic_version VALUES ('v2.6.0.a');
INSERT INTO version_info VALUES (1, 12, '2.6.0');
INSERT INTO studies SELECT seq, CONCAT('study ', seq) FROM seq_1_to_10;
INSERT INTO study_directions SELECT seq, 'MINIMIZE', seq, 0 FROM seq_1_to_10;
INSERT INTO trials
  SELECT seq, (seq - 1) DIV 10, 1 + seq % 10, 'COMPLETE', '2021-03-01', '2021-03-02' FROM seq_1_to_100000000 WHERE seq <= @trials;
INSERT INTO trial_user_attributes SELECT trial_id, trial_id, 'host', '"worker"' FROM trials;
INSERT INTO trial_params
  SELECT (trial_id - 1) * 3 + seq, trial_id, CONCAT('x', seq), trial_id % 97 / 97,
    '{"name": "UniformDistribution", "attributes": {"low": 0.0, "high": 1.0}}'
  FROM trials, seq_1_to_3 ORDER BY 1;
-- Optuna 2.6 stores infinity as the largest FLOAT, and the upgrade rewrites those rows.
INSERT INTO trial_values SELECT trial_id, trial_id, 0, IF(trial_id % 100, trial_id / 7, 3.40282e38) FROM trials;
INSERT INTO trial_intermediate_values
  SELECT (trial_id - 1) * 10 + seq, trial_id, seq, IF(trial_id % 100, trial_id / seq, 3.40282e38) FROM trials, seq_1_to_10 ORDER BY 1;
