# Runs an ARM template and passes its output to a ConfigMap.
# See docs/guides/infrastructure/templates.md.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: network}
spec:
  parameters: {network: shop}
  resources:
  - name: template
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AzurermResourceGroupTemplateDeployment
      spec:
        provider: azurerm
        arguments:
          name: network
          resource_group_name: shop
          deployment_mode: Incremental
          parameters_content: '{"name": {"value": "${parameters.network}"}}'
          template_content: |
            {
              "$schema": "https://schema.management.azure.com/schemas/2019-04-01/deploymentTemplate.json#",
              "contentVersion": "1.0.0.0",
              "parameters": {"name": {"type": "String"}},
              "resources": [{
                "type": "Microsoft.Network/virtualNetworks",
                "apiVersion": "2023-09-01",
                "name": "[parameters('name')]",
                "location": "westeurope",
                "properties": {"addressSpace": {"addressPrefixes": ["10.0.0.0/16"]}}
              }],
              "outputs": {"networkName": {"type": "String", "value": "[parameters('name')]"}}
            }
  - name: settings
    object:
      apiVersion: v1
      kind: ConfigMap
      data:
        network: ${jsondecode(template.status.attributes.output_content).networkName.value}
