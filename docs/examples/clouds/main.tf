# A Terraform project that tutti later imports. Its state is stored in the cluster.
terraform {
  backend "http" {}
  required_providers {
    fixture = { source = "tutti.dev/test/fixture" }
  }
}

variable "folder" {}
variable "token" { sensitive = true }

provider "fixture" {
  folder = var.folder
  token  = var.token
}

resource "fixture_file" "notes" {
  name    = "notes"
  content = "written by terraform"
}
